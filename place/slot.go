// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

const (
	turnTime = 40 * time.Millisecond  // how long a node waits for each one that comes before it
	joinTime = 500 * time.Millisecond // after the start, so that nodes which start together know each other, and share what there is
	shyTime  = 3 * time.Second        // after the start, for what others come first for: they may not have their leases yet
	idleTime = time.Second            // a look without a reason, should one have been missed; between tries without a majority

	runs         = 4               // that end within crashTime, or do not get beyond the constructor: another node gets its turn
	crashTime    = 5 * time.Second //
	firstPenalty = time.Second     // for which a node on which it crashed leaves it to others, at least; doubled each time
	lastPenalty  = time.Minute
)

// slot is one declaration on one node: a process that waits for its turn, holds the name in the database, and has the
// placed process as its child.
type slot struct {
	p      *Placer
	d      *declaration
	space  *store.Space                // nil if the state is not saved
	format *format                     // likewise
	self   atomic.Pointer[banyan.Self] // of the present run
	woken  atomic.Bool                 // a wakeUp is in the mailbox
	holds  atomic.Bool                 // this node has the place
	start  atomic.Pointer[activation]  // whose constructor the slot's process waits for
	ref    atomic.Pointer[nodeRef]     // how it is reached on another node

	failure startFailure
	running chan struct{} // has an element while run is active, also in a process that was killed

	wish    atomic.Pointer[wish]  // that this node takes it from the one that has it
	offered atomic.Pointer[offer] // by the one that has had it

	// Of the slot's process.
	began   time.Time     // its first run
	penalty time.Duration // the last one
	barred  time.Time     // until when others are to have it
	free    time.Time     // since when nobody has it; zero: somebody does
	last    banyan.Atom   // who had it before: that node has let go of it, or is lost
	told    bool          // that the database does not answer
	back    bool          // with Takeover: this node has come back, and has not looked yet who has the process
	moving  *wish         // that is being carried out
	came    *passOn       // with the place that it has, if that was offered

	seen [2]db.NameHolder // of the goroutine of follow: who had the place and the claim
	news pace.News        // that this is another one now
}

// wakeUp says that names or members have changed.
type wakeUp struct{}

func (s *slot) wake() {
	if a := s.start.Load(); a != nil && !s.able() {
		a.abort(errStartAborted)
	} else if a != nil && !s.wanted() { // the Move that brought it here is to finish before the next one, if it can
		time.AfterFunc(idleTime, func() { a.abort(errStartAborted) })
	}
	if self := s.self.Load(); self != nil && !s.woken.Swap(true) {
		_ = banyan.Send(s.p.node.Context(context.Background()), self.PID(), wakeUp{}) // to a dead one: the next looks by itself
	}
}

// look wakes the slot if somebody else has the place, or claims it.
func (s *slot) look() {
	var now [2]db.NameHolder
	now[0], _ = s.p.names.WhereIs(s.d.key())
	now[1], _ = s.p.names.WhereIs(s.d.claim())
	if now != s.seen {
		s.seen = now
		s.ref.Store(nil)
		s.news.Tell()
		s.p.held(now[0].PID)
		s.wake()
	}
}

// run is the slot's process.
func (s *slot) run(self *banyan.Self) error {
	self.TrapExits(true) // the child ends first, then the name is given back
	// The previous process may still be releasing the name, if it or its supervisor was killed.
	select {
	case s.running <- struct{}{}:
		defer func() { <-s.running }()
	case <-self.Context().Done():
		return nil
	}
	s.self.Store(self)
	s.woken.Store(false)
	if s.barred.IsZero() {
		s.began, s.back = time.Now(), true
		s.barred = s.began.Add(joinTime)
	}
	s.free, s.told = time.Time{}, false
	defer func() {
		s.settled(errors.New("placement has stopped on this node"))
		s.refuse(s.offered.Swap(nil))
	}()
	for {
		token, wait, err := s.compete(self)
		if err == nil && wait == 0 {
			err = s.hold(self, token)
		} else if err == nil {
			err = s.next(self, wait)
		}
		if err != nil {
			return ended(err)
		}
	}
}

// compete asks for the place if it is this node's turn. If it has not got it, wait says when to look again. An error
// is why the slot is to end.
func (s *slot) compete(self *banyan.Self) (token db.Token, wait time.Duration, err error) {
	if token, ok := s.accept(self); ok {
		return token, 0, nil
	}
	if !s.wanted() {
		s.free, s.back = time.Time{}, s.back || !s.able()
		if !s.able() {
			s.settled(errTakesNothing)
		} // else another node takes it: whoever wants it here has his turn after that one
		return token, idleTime, nil
	}
	now := time.Now()
	holder, taken := s.p.names.WhereIs(s.d.key())
	if !s.moving.waits() {
		s.moving = s.wish.Swap(nil)
	}
	if s.moving.waits() || taken && s.takesOver(holder.PID.Node, now) {
		return s.take(self)
	}
	if taken {
		s.free, s.last = time.Time{}, holder.PID.Node
		return token, idleTime, nil
	}
	if s.free.IsZero() {
		s.free = now
	}
	me := s.p.node.Name()
	others := slices.DeleteFunc(s.p.candidates(s.d), func(n banyan.Atom) bool { return n == s.last && n != me })
	r := rank(s.d.name, s.d.prefer, others, me)
	if r < 0 {
		return token, idleTime, nil
	}
	turn := s.free.Add(time.Duration(r) * turnTime)
	if turn.Before(s.barred) {
		turn = s.barred
	}
	if shy := s.began.Add(shyTime); r > 0 && turn.Before(shy) {
		turn = shy
	}
	wait = turn.Sub(now)
	if wait > 0 {
		return token, wait, nil
	}
	token, err = s.p.names.Register(self, s.d.key(), self.PID())
	switch {
	case err == nil:
		s.free, s.told = time.Time{}, false
		return token, 0, nil
	case errors.Is(err, db.ErrNameTaken):
		s.told = false
		return token, turnTime, nil // this node has not heard of it yet
	case !s.told:
		logqueue.Of(s.p.node).Warn("place: cannot acquire a name from the database", "name", s.d.name, "error", err)
	}
	s.told = true
	return token, idleTime, nil
}

// next waits for a wakeUp. An exit signal is an error.
func (s *slot) next(self *banyan.Self, wait time.Duration) error {
	if clock, pid := doze.Of(s.p.node), self.PID(); clock != nil && wait == idleTime { // a poll, which may be paused
		ctx := s.p.node.Context(context.Background())
		defer clock.AfterFunc(wait, func() { _ = banyan.Send(ctx, pid, wakeUp{}) }).Stop()
		wait = maxTTL
	}
	ctx, cancel := context.WithTimeout(self, max(wait, 0))
	defer cancel()
	m, err := self.Receive(ctx)
	switch m := m.(type) {
	case wakeUp:
		s.woken.Store(false)
	case banyan.Exit:
		return m.Reason
	}
	if errors.Is(err, banyan.ErrTimeout) {
		s.woken.Store(false) // the wakeUp may have gone to the previous process
		return nil
	}
	return err
}

func ended(err error) error {
	if banyan.Abnormal(err) {
		return err
	}
	return nil
}

// hold runs the process as long as this node has the place and wants it, and then gives the place back. The error is
// why the slot is to end.
func (s *slot) hold(self *banyan.Self, token db.Token) error {
	t := s.p.newTenure(s.d.name, token, s.format, s.space, store.Part{})
	s.holds.Store(true)
	over := make(chan struct{})
	s.p.work.Go(func() { // not the slot's process: that may wait for the child
		select {
		case <-token.Done():
			t.kill()
			s.wake()
		case <-over:
		}
	})
	defer func() {
		close(over)
		t.kill() // if the slot's process ends by a panic
		s.holds.Store(false)
	}()
	logqueue.Of(s.p.node).Debug("singleton started", "name", s.d.name, "token", token.Value())
	left, err := s.keep(self, t)
	if t.outbox != nil {
		t.outbox.Finish(context.WithoutCancel(self))
	}
	s.holds.Store(false)
	s.moved(s.failure.explain(errors.New("it failed to start on that node")))
	s.back = !token.Valid()
	if !s.back { // who has lost it may take it back
		s.p.leaveCasts(t, map[string][]turn.Leftover{"": left})
		s.letGo(self, t)
	}
	return err
}

// keep activates the process again each time that it exits, until it does so too often, the place is lost, or the node
// no longer wants it. It returns the casts that were not handled.
func (s *slot) keep(self *banyan.Self, t *tenure) (left []turn.Leftover, err error) {
	var starts []time.Time // the last ones
	failed := 0            // starts, one after the other
	sources, moveErr := s.arrival()
	for err == nil {
		owner := &activator{tenure: t, d: s.d, format: s.format, onStopped: func(*activation) { s.wake() }}
		a := owner.activate(s.d.name, left)
		a.start.sources, sources = sources, nil
		s.start.Store(a) // before wanted is asked: wake sees it, or we see why it was called
		if !t.valid() || !s.able() || !s.wanted() && !s.moving.waits() {
			s.start.Store(nil)
			a.Exit(errStartAborted)
			break
		}
		starts = append(starts, time.Now())
		_, startErr := s.d.spawn(self, a.spawnOptions(s.d.name, logCrashes(self.Node(), "the singleton restarts"))...)
		s.start.Store(nil)
		failed++
		if startErr == nil {
			failed = 0
			s.failure.set(nil)
			s.settled(moveErr)
			moveErr = nil
		} else {
			a.Exit(startErr)
			if t.valid() && a.reason != errStartAborted {
				s.failure.set(a.reason)
				logqueue.Of(s.p.node).Error("place: process failed to start", "name", s.d.name, "error", a.reason)
			}
		}
		err = s.watch(self, a)
		if errors.Is(a.reason, errRestart) {
			starts = starts[:len(starts)-1]
		}
		left = a.leftovers()
		if len(starts) < runs {
			continue
		}
		if took := time.Since(starts[0]); took < crashTime || failed >= runs {
			s.bar(took)
			break
		}
		starts = starts[1:]
	}
	return left, err
}

// watch returns when an activation has stopped. It stops it if the node no longer wants it, or if the slot is to end,
// for the reason that is returned.
func (s *slot) watch(self *banyan.Self, a *activation) error {
	for {
		if phase, _ := a.status(); phase == stopped {
			return a.tenure.await(context.Background(), 0)
		}
		wait := idleTime
		if s.wanted() {
			a.tenure.linger.Store(nil)
			s.settled(nil) // it was asked for while it came
		} else if a.tenure.mayLeave() {
			a.stop(time.Now().Add(saveTime))
		} else {
			wait = lingerPoll
		}
		if err := s.next(self, wait); err != nil {
			a.stop(time.Now().Add(saveTime))
			return cmp.Or(a.tenure.await(context.WithoutCancel(self), 0), err)
		}
	}
}

// bar leaves the process to others, after it has ended here again and again. Each of them may take as long to find out.
func (s *slot) bar(took time.Duration) {
	now := time.Now()
	if now.Sub(s.barred) > lastPenalty { // it has gone well since
		s.penalty = 0
	}
	others := time.Duration(len(s.p.candidates(s.d)) - 1)
	s.penalty = backoff.Next(s.penalty, max(firstPenalty, others*took), lastPenalty)
	s.barred = now.Add(s.penalty)
	logqueue.Of(s.p.node).Error("place: process keeps exiting, another node may take over", "name", s.d.name, "for", s.penalty)
}

// able reports whether the node is one that may run it.
func (s *slot) able() bool {
	me := s.p.cluster.Self()
	return !s.p.closing.Load() && me.State == cluster.Up && s.d.suits(me) == nil
}

// wanted reports whether it may run here, and no other node is to have it next.
func (s *slot) wanted() bool {
	next, claimed := s.p.names.WhereIs(s.d.claim())
	return s.able() && (!claimed || next.PID.Node == s.p.node.Name())
}
