// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

// A leaving shard stops all its entities between turns, and lets new callers wait for the next holder. But a running
// turn may need another entity of this shard, directly or through other processes, and that shard cannot move before
// the turn is over. So the shard starts a stopped entity again, for the waiting calls only:
//
//   - at once for a caller that is itself stopping. These calls descend from turns that were running when a stop
//     began, so there are finitely many.
//   - for all waiting callers if turns are still running after a stall time, since the dependency may lead through a
//     process or goroutine that is not stopping. The time doubles, so that the shard drains in between.
//     It stays short while a deferred reply keeps the shard here anyway.

// departure is the state of a shard that is leaving.
type departure struct {
	began time.Time
	stall time.Duration
	// delivering says that the courier has not finished what it had under way.
	delivering bool
}

const (
	firstStall = 50 * time.Millisecond
	// owedStall is the longest stall time while a reply is owed. It exceeds admittedTime, so that the shard can drain.
	owedStall = 800 * time.Millisecond
	// longLastTurn: see queueBehindTurn.
	longLastTurn = 300 * time.Millisecond
	// admitTime is how long after the beginning entities are still started.
	admitTime = replyGrace + 2*stopTime
	// admittedTime is how long such an entity waits for its calls.
	admittedTime = 500 * time.Millisecond
)

// leave stops the shard gracefully.
func (s *shard) leave() {
	if s.leaving != nil {
		return
	}
	s.leaving = &departure{began: time.Now(), stall: firstStall, delivering: s.tenure.outbox != nil}
	if s.leaving.delivering {
		s.self.Go(func(ctx context.Context) error {
			s.tenure.outbox.Finish(ctx)
			s.do(func() {
				s.leaving.delivering = false
				s.leaveIfEmpty()
			})
			return nil
		})
	}
	for _, e := range s.entities {
		if e.a != nil && e.a.purpose != forDelete && e.a.purpose != forReplace {
			e.a.stop(time.Now().Add(saveTime))
		}
	}
	s.watchStall()
	s.leaveIfEmpty()
}

func (s *shard) watchStall() {
	if s.leaving.stall > owedStall && s.owesReplies() {
		s.leaving.stall = owedStall
	}
	time.AfterFunc(s.leaving.stall, func() { s.do(s.stalled) })
	s.leaving.stall *= 2
}

func (s *shard) stalled() {
	if time.Since(s.leaving.began) > admitTime {
		return
	}
	if time.Since(s.leaving.began) > admitTime-stopTime { // another reply could outlast the service of other keys
		s.tenure.closed.Store(true)
	}
	if s.inTurn() {
		for _, e := range s.entities {
			for i := range e.waiting {
				e.waiting[i].Urgent = true
			}
			s.queueBehindTurn(e)
			if e.a == nil && len(e.todo().deletions) > 0 && !s.collecting {
				s.start(e, e.todo().deletions[0].purpose)
			} else {
				s.advance(e)
			}
		}
	}
	s.watchStall()
}

// queueBehindTurn lets callers wait in the mailbox of an entity whose last turn is taking long, instead of at the
// shard. There a call cycle through them can be found. Otherwise their calls return undelivered when it stops, and are
// resent.
func (s *shard) queueBehindTurn(e *entity) {
	if e.a == nil || !e.ready || time.Since(s.leaving.began) < longLastTurn {
		return
	}
	if phase, pid := e.a.status(); phase < flushing {
		e.waiting = slices.DeleteFunc(e.waiting, func(w waiter) bool {
			if w.Blocked {
				_ = w.reply.Reply(pid) // the caller may have given up
			}
			return w.Blocked
		})
	}
}

// inTurn reports whether an entity still has a process, as opposed to waiting for its last save.
func (s *shard) inTurn() bool {
	for _, e := range s.entities {
		if e.a != nil {
			if phase, _ := e.a.status(); phase < flushing {
				return true
			}
		}
	}
	return false
}

// owesReplies reports whether the stop of an entity waits for a deferred reply.
func (s *shard) owesReplies() bool {
	return slices.ContainsFunc(s.tenure.owed.debtors(), func(a *activation) bool { return a.replyTimeLeft() > 0 })
}

// admit starts a sleeping entity of a leaving shard, if an urgent caller waits for it.
func (s *shard) admit(e *entity) {
	if slices.ContainsFunc(e.waiting, func(w waiter) bool { return w.Urgent }) && time.Since(s.leaving.began) < admitTime {
		s.start(e, forMessage)
		a := e.a
		time.AfterFunc(stopTime, func() { a.stop(time.Now().Add(saveTime)) }) // in case its constructor hangs
	}
}

// serveAdmitted gives an admitted entity its callers, and has it stop after their calls.
func (s *shard) serveAdmitted(e *entity) {
	a, wait := e.a, time.Duration(0)
	if slices.ContainsFunc(e.waiting, func(w waiter) bool { return w.Urgent && !w.Cast }) {
		wait = admittedTime
	}
	s.serve(e)
	time.AfterFunc(wait, func() { a.stop(time.Now().Add(saveTime)) })
}

// leaveIfEmpty exits once the last entity has stopped. Callers that still wait are told so, and ask the next holder.
func (s *shard) leaveIfEmpty() {
	if s.leaving == nil || s.live > 0 || s.collecting || s.leaving.delivering {
		return
	}
	left := map[string][]turn.Leftover{}
	for key, e := range s.entities {
		s.checkIn(e, 0)
		for _, d := range e.todo().deletions {
			if d.retries {
				_ = d.reply.Fail(errMoving) // the caller may have given up
			}
		}
		if len(e.todo().left) > 0 {
			left[key] = e.todo().left
		}
	}
	s.p.leaveCasts(s.tenure, left)
	clear(s.entities)
	s.self.Stop(banyan.ErrShutdown)
}
