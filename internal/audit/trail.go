// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/clip"
)

const (
	maxText     = 512     // bytes of a field
	maxObjects  = 4 << 10 // bytes of the objects of an entry
	maxQueued   = 1024    // entries
	maxRecent   = 1024
	burstTime   = time.Second // within which like actions share an entry
	pollingTime = time.Minute
)

// Event is what the actions of an Entry have in common.
type Event struct {
	Actor
	Action, Detail, Result, Error string
}

// Entry is one action, or a burst of like ones.
type Entry struct {
	Event
	Time    time.Time
	Objects []string
	Count   int
	size    int
}

// Trail logs the actions of a node, and queues them for its database.
type Trail struct {
	// User is claimed by the node's own requests. Set it before the first one.
	User string

	log   *slog.Logger
	ready chan struct{}

	mu      sync.Mutex
	queue   []Entry
	dropped int
	stored  chan struct{} // for the queue; nil if that is empty
	taken   chan struct{} // for the last result of Take
	storing bool
	recent  map[repetition]time.Time
}

type repetition struct {
	Actor
	action, object, result string
}

// NewTrail returns an empty trail.
func NewTrail(log *slog.Logger) *Trail { return &Trail{log: log, ready: make(chan struct{}, 1)} }

func (t *Trail) add(now time.Time, by Actor, a Action, result, failure string) Receipt {
	by.User, by.Claimed = clip.Text(by.User, maxText), clip.Text(by.Claimed, maxText)
	e, object := Event{by, a.Name, clip.Text(a.Detail, maxText), result, clip.Text(failure, maxText)}, clip.Text(a.Object, maxText)
	t.mu.Lock()
	if a.Polled && t.repeats(repetition{by, a.Name, object + " " + e.Detail, result}, now, pollingTime) {
		t.mu.Unlock()
		return nil
	}
	t.enqueue(now, e, object)
	var receipt Receipt
	if t.storing && !a.Polled && !t.repeats(repetition{by, a.Name, "", result}, now, 10*burstTime) {
		receipt = t.stored // a bulk action waits only now and then
	}
	t.mu.Unlock()

	var attrs []slog.Attr
	for _, f := range [][2]string{{"action", e.Action}, {"object", object}, {"detail", e.Detail}, {"result", result},
		{"error", e.Error}, {"user", by.User}, {"proof", by.Proof}, {"claimed", by.Claimed}, {"peer", by.Peer},
		{"address", by.Address}} {
		if f[1] != "" {
			attrs = append(attrs, slog.String(f[0], f[1]))
		}
	}
	t.log.LogAttrs(context.Background(), slog.LevelInfo, "operator action", attrs...)
	return receipt
}

// repeats returns false once per period for each r.
func (t *Trail) repeats(r repetition, now time.Time, period time.Duration) bool {
	if now.Sub(t.recent[r]) < period {
		return true
	}
	if t.recent == nil || len(t.recent) >= maxRecent {
		t.recent = map[repetition]time.Time{}
	}
	t.recent[r] = now
	return false
}

func (t *Trail) enqueue(now time.Time, e Event, object string) {
	if t.stored == nil {
		t.stored = make(chan struct{})
	}
	select {
	case t.ready <- struct{}{}:
	default:
	}
	entry := t.burstOf(now, e)
	if entry == nil {
		if len(t.queue) == maxQueued {
			t.dropped++
			return
		}
		t.queue = append(t.queue, Entry{Event: e, Time: now})
		entry = &t.queue[len(t.queue)-1]
	}
	entry.Count++
	if object != "" {
		entry.Objects, entry.size = append(entry.Objects, object), entry.size+len(object)
	}
}

// burstOf returns the entry that e can be added to, or nil. Only the last one qualifies, which preserves the order.
func (t *Trail) burstOf(now time.Time, e Event) *Entry {
	if n := len(t.queue); n > 0 {
		if last := &t.queue[n-1]; last.Event == e && last.size < maxObjects && now.Sub(last.Time) < burstTime {
			return last
		}
	}
	return nil
}

// SetStoring says whether a database is taking entries. If not, replies do not wait.
func (t *Trail) SetStoring(on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.storing = on
}

// Ready receives a value when there may be entries to take.
func (t *Trail) Ready() <-chan struct{} { return t.ready }

// Take empties the queue. The caller must call done when it has stored the entries or given up.
func (t *Trail) Take() (entries []Entry, done func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	entries, stored := t.queue, t.stored
	if stored == nil {
		return nil, func() {}
	}
	if t.dropped > 0 {
		gap := Event{Actor: Actor{Proof: "local"}, Action: "audit gap", Result: Failed,
			Error: "the queue was full: these actions are only in the node's log"}
		entries = append(entries, Entry{Event: gap, Time: time.Now(), Count: t.dropped})
	}
	t.queue = nil
	t.dropped = 0
	t.stored = nil
	t.taken = stored
	return entries, func() { close(stored) }
}

// Flush waits until all actions so far are stored, or ctx is done. It does not wait for a database that is failing.
func (t *Trail) Flush(ctx context.Context) {
	t.mu.Lock()
	last, storing := t.stored, t.storing
	if last == nil {
		last = t.taken
	}
	t.mu.Unlock()
	if last != nil && storing {
		select {
		case <-last:
		case <-ctx.Done():
		}
	}
}
