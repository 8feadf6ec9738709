// SPDX-License-Identifier: Apache-2.0

package place

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/budget"
	"github.com/banyan-go/banyan/place/internal/store"
)

// wakeups wakes the sleeping entities of a shard when they are due. It reads the store's index in order of time and
// stops at the first row in the future, so its cost follows what is due and not what is stored. Times that the index
// does not have (hints of a two-method store, backoffs, timers) are kept in memory.
type wakeups struct {
	s    *shard
	kick chan struct{}
	// memory has the sleeping keys with a backoff, and pages those that wait for a start.
	memory, pages *budget.Account

	mu sync.Mutex
	// Every row of the index before cursor has been reported. next is when to read on from there; 0: never.
	cursor store.Wake
	next   int64
	rewind int64 // a row may have appeared at this time since the last read began; 0: none
	times  map[string]int64
	queue  wakeQueue // times by time, and entries that times no longer has
	// The index is read again at revisitAt, from the time revisitFrom, for keys that did not fit into times. Both are 0
	// if there are none.
	revisitAt, revisitFrom int64
	// See reminder_schedule.go.
	rescheduled map[string]bool
	// See shard_expiry.go.
	held     []string // keys whose next reminder is not in times yet
	heldFrom int64    // no due row before this time was held back; 0: none was
}

const (
	// dueStarts is the number of entities of a kind that a node starts at a time because they are due. A start counts
	// for dueStartTime at most, so that constructors that hang delay nobody else for long.
	dueStarts    = 64
	dueStartTime = 100 * time.Millisecond

	duePage    = 16 // rows of the first read; doubled while all are due
	maxDuePage = 512
	dueRowSize = 256
	// backoffSize is the memory of a sleeping key whose reminder waits for a retry.
	backoffSize = 1 << 10

	// expiryRecheck is the pause between two passes of indexExpiry.
	expiryRecheck = time.Minute
)

func newWakeups(s *shard) *wakeups {
	return &wakeups{s: s, kick: make(chan struct{}, 1), cursor: store.FirstWake, times: map[string]int64{},
		rescheduled: map[string]bool{}, memory: s.p.memory.Open("reminders of " + s.kind.d.name),
		pages: s.p.memory.Open("due keys")}
}

// set replaces the wake-up time of a key; 0 is none. indexed says that the store has this time.
func (w *wakeups) set(key string, at int64, indexed bool) {
	if w.holdBack(key, at) {
		return
	}
	w.mu.Lock()
	delete(w.times, key)
	inIndex := indexed && at > w.s.p.clock.Now().UnixMicro() && w.s.local.space.InDB()
	sooner := inIndex && store.Earlier(w.next, at) != w.next
	if inIndex {
		w.next, w.rewind = store.Earlier(w.next, at), store.Earlier(w.rewind, at)
	}
	w.mu.Unlock()
	if sooner {
		w.poke()
	} else if !inIndex && at != 0 {
		w.add(key, at)
	}
}

// add wakes a key no later than at.
func (w *wakeups) add(key string, at int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if old := w.times[key]; store.Earlier(old, at) == old {
		return
	}
	w.times[key] = at
	if len(w.queue) > 2*len(w.times)+duePage {
		w.queue = w.queue[:0]
		for key, at := range w.times {
			w.queue = append(w.queue, store.Wake{At: at, Key: key})
		}
		heap.Init(&w.queue)
	} else {
		heap.Push(&w.queue, store.Wake{At: at, Key: key})
	}
	if w.queue[0].Key == key {
		w.poke()
	}
}

// leaveOnDisk reports whether the budget has no memory for a key whose reminder waits for a retry. The key is then
// woken again within a minute by its row in the index, whose time is not before due.
func (w *wakeups) leaveOnDisk(due int64) bool {
	now := w.s.p.clock.Now()
	if due == 0 || due > now.UnixMicro() || !w.s.local.space.InDB() || w.memory.Allows(backoffSize, budget.Essential) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.revisitFrom = store.Earlier(w.revisitFrom, due)
	w.revisitAt = store.Earlier(w.revisitAt, now.Add(retry.LastPause).UnixMicro())
	w.poke()
	return true
}

// revisit rewinds the index for the keys that were left on disk, and returns when to call it again.
func (w *wakeups) revisit() (next int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.revisitAt != 0 && w.s.p.clock.Until(w.revisitAt) <= 0 {
		w.rewind = store.Earlier(w.rewind, w.revisitFrom)
		w.next = w.rewind
		w.revisitAt = 0
		w.revisitFrom = 0
	}
	return w.revisitAt
}

func (w *wakeups) poke() {
	pace.Poke(w.kick)
}

// run returns when ctx is done.
func (w *wakeups) run(ctx context.Context) {
	defer w.memory.Close()
	if space := w.s.local.space; space != nil && space.InDB() {
		w.mu.Lock()
		w.next = 1 // read the index at once, which also writes the shard's fence
		w.mu.Unlock()
		if w.s.local.format.mayHaveTables() {
			w.s.tenure.store.Sweep()
		}
	} else if space != nil {
		w.loadHints(ctx)
	}
	if len(remindersFor(w.s.kind.d.state)) > 0 && w.s.kind.d.inRows() {
		w.s.p.office.spawn(func() { w.sampleSchedules(ctx) })
	}
	timer := doze.Of(w.s.p.node).NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.kick:
		case <-timer.C:
		}
		if !w.s.p.office.pauses.await(ctx, placehook.RemindersOf+w.s.kind.d.name) {
			return
		}
		next := store.Earlier(w.wakeHeld(ctx), w.wakeFromMemory(ctx))
		next = store.Earlier(next, w.revisit())
		next = store.Earlier(next, w.wakeFromIndex(ctx))
		if next == 0 {
			timer.Stop()
		} else {
			timer.ResetDeadline(w.s.p.clock.Until(next), pace.MaxSleep)
		}
	}
}

func (w *wakeups) loadHints(ctx context.Context) {
	for {
		hints, err := w.s.tenure.store.Hints(ctx)
		if err == nil {
			for _, h := range hints {
				w.add(h.Key, h.At)
			}
			return
		}
		if !backoff.Sleep(ctx, pace.ScanRetry) {
			return
		}
	}
}

// wakeFromMemory wakes a page of keys, and returns when to call it again.
func (w *wakeups) wakeFromMemory(ctx context.Context) (next int64) {
	var keys []string
	now := w.s.p.clock.Now().UnixMicro()
	w.mu.Lock()
	for len(w.queue) > 0 && next == 0 {
		first := w.queue[0]
		current := w.times[first.Key] == first.At
		if current && (first.At > now || len(keys) == maxDuePage) {
			next = first.At
			continue
		}
		heap.Pop(&w.queue)
		if current {
			delete(w.times, first.Key)
			keys = append(keys, first.Key)
		}
	}
	w.mu.Unlock()
	w.wake(ctx, keys)
	return next
}

// wakeFromIndex wakes the keys whose rows are due, and returns when to call it again.
func (w *wakeups) wakeFromIndex(ctx context.Context) (next int64) {
	w.mu.Lock()
	next = w.next
	if next == 0 || next > w.s.p.clock.Now().UnixMicro() {
		w.mu.Unlock()
		return next
	}
	if w.rewind != 0 && w.rewind <= w.cursor.At {
		w.cursor = store.Wake{At: w.rewind}
	}
	cursor := w.cursor
	w.rewind, next = 0, 0
	w.mu.Unlock()
	defer w.pages.Set(0)
	for limit, more := duePage, true; more; limit = min(2*limit, maxDuePage) {
		if !w.pages.Allows(limit*dueRowSize, budget.Spare) {
			limit = duePage
		}
		w.pages.Set(limit * dueRowSize)
		page, err := w.s.tenure.store.Due(ctx, cursor, limit)
		now := w.s.p.clock.Now()
		if err != nil {
			next = now.Add(pace.ScanRetry).UnixMicro()
		}
		var keys []string
		for _, row := range page {
			if row.At > now.UnixMicro() {
				next = max(row.At, now.Add(pace.MinScanPause).UnixMicro())
				break
			}
			keys, cursor = append(keys, row.Key), row.Next()
		}
		w.wake(ctx, keys)
		more = next == 0 && len(page) > 0 && ctx.Err() == nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cursor, w.next = cursor, store.Earlier(next, w.rewind)
	return w.next
}

// wake hands keys to the shard, each when a start slot is free.
func (w *wakeups) wake(ctx context.Context, keys []string) { w.start(ctx, keys, false) }

func (w *wakeups) start(ctx context.Context, keys []string, refresh bool) {
	s := w.s
	for _, key := range keys {
		if !s.p.pressure.WakeUps.Wait(ctx.Done()) {
			return
		}
		select {
		case s.local.dueSlots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		timer := time.AfterFunc(dueStartTime, func() { <-s.local.dueSlots })
		unblock := func() {
			if timer.Stop() {
				<-s.local.dueSlots
			}
		}
		s.do(func() {
			e := s.entity(key)
			asleep := e.a == nil
			e.refresh = refresh && asleep
			e.woken = s.tenure.store != nil && (asleep || !refresh) || refresh && e.woken
			s.advance(e)
			if asleep && e.a != nil {
				e.todo().unblock = unblock
			} else {
				unblock()
			}
		})
	}
}

// indexExpiry gives the records that were stored without the current ExpireAfter their wake-up time.
func (w *wakeups) indexExpiry(ctx context.Context) error {
	for {
		done, _ := w.s.tenure.store.IndexExpiry(ctx, func(keys []string) { w.wake(ctx, keys) })
		if done || !backoff.Sleep(ctx, expiryRecheck) {
			return nil
		}
	}
}

// wakeQueue implements heap.Interface.
type wakeQueue []store.Wake

func (q wakeQueue) Len() int           { return len(q) }
func (q wakeQueue) Less(i, j int) bool { return q[i].At < q[j].At }
func (q wakeQueue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *wakeQueue) Push(x any)        { *q = append(*q, x.(store.Wake)) }

func (q *wakeQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
