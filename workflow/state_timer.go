// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/place"
)

// This file has the reminders of a run, and how it recovers from the loss of its job or its timer.

const (
	// The pause between checks doubles from the first to the last.
	firstJobCheck    = time.Minute
	firstParkedCheck = 5 * time.Second
	lastCheck        = time.Hour

	// hurryCheck is the pause between the checks of a canceled run whose job is still running.
	hurryCheck = 2 * time.Second

	// backupDelay is how long after the timer a second reminder fires, in case the timer has become a dead letter.
	backupDelay = 10 * time.Minute

	// unknownTime stands for the time of a reminder that may or may not be set. It is never stored.
	unknownTime = -1
)

func (s *state) checkLater(first time.Duration) {
	s.Check = after(backoff.Nth(s.Checks, first, min(first<<10, lastCheck)))
}

// setReminders sets the timer to the earliest time at which the run has something to do.
func (s *state) setReminders(self *banyan.Self) error {
	timer := s.Check
	for _, w := range s.Waits {
		if w.Due != 0 && (timer == 0 || w.Due < timer) {
			timer = w.Due
		}
	}
	var backup int64
	// In the other phases, either a job continues the run or only its expiry depends on the timer.
	if phase := s.phase(); timer != 0 && (phase == suspended || phase == parked) {
		backup = timer + backupDelay.Microseconds()
	}
	return errors.Join(
		setReminder(self, "timer", &s.Timer, timer),
		setReminder(self, "backup", &s.Backup, backup))
}

func setReminder(self *banyan.Self, name string, current *int64, want int64) error {
	if *current == want {
		return nil
	}
	*current = want
	if want == 0 {
		return place.Remind(self, name, time.Time{}, nil)
	}
	return place.Remind(self, name, timeOf(want), tick{want})
}

// distrustReminders makes advance set both reminders, whatever the state says of them.
func (s *state) distrustReminders() {
	s.Timer = unknownTime
	s.Backup = unknownTime
}

// tick has its own time, so that the clock of the node that handles it does not matter.
type tick struct{ At int64 }

func (m tick) Cast(s *state, self *banyan.Self) error {
	s.distrustReminders()
	s.answerWaiters()
	s.deliverSignals() // a stored run may have signals that its Select has not taken
	s.delayTimeouts(self, m.At)
	s.endDueWaits(func(w wait) bool { return w.isDue(m.At) })
	if s.Check == 0 || s.Check > m.At {
		return s.advance(self)
	}
	s.Checks++
	switch s.phase() {
	case unstarted, finished:
		return s.expire(self)
	case executing:
		s.checkJob(self)
	default: // a deploy may have solved the problem
		s.Again = true
	}
	return s.advance(self)
}

func (s *state) expire(self *banyan.Self) error {
	if len(s.Signals) > 0 {
		self.Logger().Warn("workflow signals expired before their run was started", "run", place.Key(self), "signals", len(s.Signals))
	}
	return place.Delete(self)
}

// checkJob replaces the job of an executing run if that has been lost, as it is when it becomes a dead letter. It must
// not replace one that pauses after a crash, because the new job would count its crashes from zero.
func (s *state) checkJob(self *banyan.Self) {
	d := s.definition(self)
	if d == nil {
		return
	}
	s.checkLater(firstJobCheck)
	if placeHooks.MayHaveJob(self, jobName(d.name)) {
		return
	}
	self.Logger().Info("workflow run has no job, adding one", "run", place.Key(self))
	s.Executing = false
	s.Again = true
}
