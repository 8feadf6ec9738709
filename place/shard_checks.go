// SPDX-License-Identifier: Apache-2.0

package place

import (
	"container/heap"
	"time"
)

// checkQueue orders the entities of a shard by their next checks. They share one timer, which is far smaller than one
// for each. It belongs to the shard's turns.
type checkQueue struct {
	epoch    time.Time // of entity.checkAt
	entities []*entity // a heap; entity.checkIndex is the position plus one
	timer    *time.Timer
	timerAt  time.Duration // when the timer fires, or 0. It may be earlier than the first check.
}

// startChecks prepares s.checks. Stop its timer when the shard exits, or that keeps the shard in memory.
func (s *shard) startChecks() {
	s.checks.epoch = time.Now()
	s.checks.timer = time.AfterFunc(maxCheckDelay, func() { s.do(s.checkDue) })
	s.checks.timer.Stop()
}

// maxChecks is how many entities one turn checks, so that callers do not wait behind all of them.
const maxChecks = 256

// checkIn replaces the time of the entity's next check. 0 cancels it.
func (s *shard) checkIn(e *entity, d time.Duration) {
	q := &s.checks
	if e.checkIndex != 0 {
		heap.Remove(q, int(e.checkIndex)-1)
	}
	if d <= 0 {
		return
	}
	e.checkAt = time.Since(q.epoch) + min(d, maxCheckDelay)
	heap.Push(q, e)
	s.armChecks()
}

// maxCheckDelay keeps the times from overflowing. A check that comes early only sets the next.
const maxCheckDelay = 100 * 365 * 24 * time.Hour

// armChecks makes sure that the timer fires by the first check.
func (s *shard) armChecks() {
	q := &s.checks
	if len(q.entities) == 0 || q.timerAt != 0 && q.timerAt <= q.entities[0].checkAt {
		return
	}
	q.timerAt = q.entities[0].checkAt
	q.timer.Reset(q.timerAt - time.Since(q.epoch))
}

func (s *shard) checkDue() {
	q := &s.checks
	q.timerAt = 0
	now := time.Since(q.epoch)
	for range maxChecks {
		if len(q.entities) == 0 || q.entities[0].checkAt > now {
			break
		}
		s.check(heap.Pop(q).(*entity))
	}
	s.armChecks()
}

// The remaining methods implement heap.Interface.

func (q *checkQueue) Len() int { return len(q.entities) }

func (q *checkQueue) Less(i, j int) bool { return q.entities[i].checkAt < q.entities[j].checkAt }

func (q *checkQueue) Swap(i, j int) {
	list := q.entities
	list[i], list[j] = list[j], list[i]
	list[i].checkIndex = int32(i + 1)
	list[j].checkIndex = int32(j + 1)
}

func (q *checkQueue) Push(x any) {
	e := x.(*entity)
	q.entities = append(q.entities, e)
	e.checkIndex = int32(len(q.entities))
}

func (q *checkQueue) Pop() any {
	last := len(q.entities) - 1
	e := q.entities[last]
	q.entities[last] = nil
	q.entities = q.entities[:last]
	e.checkIndex = 0
	return e
}
