// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place"
)

// A wait for signals times out only if the run knows that none was sent. Otherwise the wait stays open, and is checked
// again with backoff. If that needs an operator, the run shows as parked, although its other branches continue.

// timeoutDoubt is a reason why a signal may have been sent in time.
type timeoutDoubt string

const (
	noDoubt       timeoutDoubt = ""
	signalDelayed timeoutDoubt = "delayed" // it is in an outbox, or not all outboxes can be read
	signalLost    timeoutDoubt = "lost"    // by a restore of the cluster
)

// patientDelays take about ten minutes.
const patientDelays = retry.DefaultAttempts

// acceptanceCheck is the pause of a wait that may have missed an operator's acceptance: because it could not read that,
// or because it is only now being parked, so that RecheckParked may not find it.
const acceptanceCheck = 30 * time.Second

// delayTimeouts puts off those timeouts that are due at a time, and that a signal may have beaten.
func (s *state) delayTimeouts(self *banyan.Self, at int64) {
	isOverdue := func(w wait) bool { return w.isDue(at) && len(w.signals()) > 0 }
	if !slices.ContainsFunc(s.Waits, isOverdue) {
		return
	}
	// This read comes before that of the outboxes, because the operator sends the signals again before accepting.
	unreadable := s.readAcceptance(self)
	if unreadable != nil {
		self.Logger().Warn("workflow timeout is delayed, because the acceptance of the restore cannot be read",
			"run", place.Key(self), "error", unreadable)
	}
	mayArrive := sync.OnceValue(func() func(string) bool { return signalsInTransit(self) })
	for i := range s.Waits {
		w := &s.Waits[i]
		if !isOverdue(*w) {
			continue
		}
		doubt := noDoubt
		var pause time.Duration
		switch {
		case slices.ContainsFunc(w.signals(), mayArrive()):
			pause = backoff.Nth(w.Delays, retry.FirstPause, retry.LastPause)
			w.Delays++
			if w.Delays >= patientDelays {
				doubt = signalDelayed
			}
			if doubt != noDoubt && s.mayUndoForLostSignal(self) { // the operator must accept that too
				doubt = signalLost
			}
		case s.mayUndoForLostSignal(self):
			pause = lastCheck
			if unreadable != nil || !w.mayHaveLostSignal() {
				pause = acceptanceCheck
			}
			doubt = signalLost
		default:
			continue
		}
		w.Due = max(at, now()) + pause.Microseconds()
		if doubt != noDoubt && doubt != w.Doubt {
			w.Doubt = doubt
			self.Logger().Error("workflow run parked", "run", place.Key(self), "problem", w.problem())
		}
	}
}

// signalsInTransit returns a function that reports whether a committed signal of a name may still arrive.
func signalsInTransit(self *banyan.Self) func(name string) bool {
	inTransit, err := placeHooks.InTransit(self)
	if err != nil {
		self.Logger().Warn("workflow timeout is delayed, because not all outboxes can be read", "run", place.Key(self), "error", err)
		return func(string) bool { return true }
	}
	return inTransit
}

// mayUndoForLostSignal is true for any restored child, which does not learn of the undos that its parent adds later.
func (s *state) mayUndoForLostSignal(self *banyan.Self) bool {
	rehearsal := bool(nodelocal.Get[placehook.Rehearsal](self.Node()))
	return !rehearsal && s.trusted() < placeHooks.RestoredAt(self) && (s.Parent != "" || s.hasUndo())
}

// catchUpTime is how long after a restore stored work is assumed to repeat what the restore has undone.
const catchUpTime = 24 * time.Hour

func (m start) trusted() int64 {
	at := cmp.Or(m.Posted, now())
	if m.Repeatable || m.Parent != "" {
		return max(at-catchUpTime.Microseconds(), m.Trusted)
	}
	return at
}

func (s *state) trusted() int64 { return cmp.Or(s.Trusted, s.Started) }

// acceptTimeouts is an operator's decision that the signals which have parked the run will not come.
func (s *state) acceptTimeouts(self *banyan.Self) {
	if s.Problem != "" { // that is all that the operator has seen
		return
	}
	if slices.ContainsFunc(s.Waits, wait.mayHaveLostSignal) {
		s.acceptRestore(self)
	}
	s.endDueWaits(func(w wait) bool { return w.Doubt == signalDelayed })
}

// readAcceptance calls acceptRestore if an operator has accepted the restore for all runs.
func (s *state) readAcceptance(self *banyan.Self) error {
	if !s.mayUndoForLostSignal(self) {
		return nil
	}
	accepted, err := placeHooks.RestoreAccepted(self)
	if err != nil || !accepted {
		return err
	}
	s.acceptRestore(self)
	return nil
}

// acceptRestore lets the present and later waits time out, until the next restore.
func (s *state) acceptRestore(self *banyan.Self) {
	s.Trusted = placeHooks.RestoredAt(self)
	for i, w := range s.Waits {
		if w.mayHaveLostSignal() { // one that has just been sent again may be in transit, so the timer decides
			s.Waits[i].Doubt = noDoubt
			s.Waits[i].Due = now()
		}
	}
}

func (w wait) mayHaveLostSignal() bool { return w.Doubt == signalLost }

// problem returns Info.Problem.
func (s *state) problem() string {
	i := slices.IndexFunc(s.Waits, func(w wait) bool { return w.Doubt != noDoubt })
	if s.Problem != "" || i < 0 {
		return s.Problem
	}
	return s.Waits[i].problem()
}

func (w wait) problem() string {
	cause := `its signal may be waiting in an outbox: see the alarms and "banyan job pending"`
	forAll := ""
	if w.mayHaveLostSignal() {
		cause = "a restore of the cluster may have lost its signal: send that again"
		forAll = `; "banyan workflow accept-timeouts" lets those of all runs time out`
	}
	return fmt.Sprintf("step %q is overdue, but %s, or retry the run to let the step time out%s", w.Name, cause, forAll)
}
