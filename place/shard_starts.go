// SPDX-License-Identifier: Apache-2.0

package place

import (
	"slices"
	"time"
)

// Other nodes may admit more requests than this one can serve, and each start of an entity is a goroutine. So starts
// draw on a budget of the node. An entity that waits for it has no activation, and does not delay a move of its shard.

// startForCallers starts an entity that callers wait for, as soon as the budget allows.
func (s *shard) startForCallers(e *entity) {
	if !e.todo().queuedAt.IsZero() {
		return
	}
	if s.p.pressure.Starts.Take(func() { s.do(func() { s.dequeued(e) }) }) {
		s.start(e, forMessage)
		return
	}
	e.todo().queuedAt = time.Now()
}

// dequeued is called when it is an entity's turn to start.
func (s *shard) dequeued(e *entity) {
	waited := time.Since(e.todo().queuedAt)
	e.todo().queuedAt = time.Time{}
	if s.entities[e.key] != e {
		s.p.pressure.Starts.Pass()
		return
	}
	if e.a == nil && s.leaving == nil {
		e.refuseLateCallers(waited)
	}
	if e.a == nil && s.leaving == nil && len(e.todo().deletions) == 0 && len(e.waiting) > 0 {
		s.start(e, forMessage)
		return
	}
	s.p.pressure.Starts.Pass()
	s.advance(e)
}

// refuseLateCallers drops the callers that have given up, and those that have less time left than the entity has
// waited. Otherwise a long queue would serve each caller just before its deadline, and none in time.
func (e *entity) refuseLateCallers(waited time.Duration) {
	e.waiting = slices.DeleteFunc(e.waiting, func(w waiter) bool {
		needed := waited
		if w.Cast || w.Urgent { // nobody would repeat it
			needed = 0
		}
		late := !w.deadline.IsZero() && time.Until(w.deadline) < needed
		if late {
			_ = w.reply.Fail(ErrOverloaded) // the caller may have given up
		}
		return late
	})
}
