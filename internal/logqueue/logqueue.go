// SPDX-License-Identifier: Apache-2.0

package logqueue

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// maxWaiting bounds the records in a queue. Further ones are dropped, and their number is logged.
const maxWaiting = 1024

// NodeWait is how long the logger of a node waits for its handler. So a record has normally been written when the call
// returns, as a program that exits next needs it.
const NodeWait = 100 * time.Millisecond

// waitWindow is the period for which the wait of a queue is the budget of all records together.
const waitWindow = time.Second

// Of returns the logger for Banyan's own records about a node.
func Of(node nodelocal.Node) *slog.Logger { return nodelocal.Get[*Queue](node).Logger() }

// Queue passes records to a handler, in order. It is safe for concurrent use.
type Queue struct {
	to     slog.Handler
	wait   time.Duration
	logger *slog.Logger

	mu      sync.Mutex
	waiting []entry
	dropped int
	// idle is closed when the queue is empty again. It is nil unless a goroutine is draining the queue.
	idle chan struct{}
	// overdue means that a wait has timed out. Nobody else waits until the queue is empty.
	overdue bool
	// waited is the sum of the waits since windowBegan. Beyond wait, nobody waits for the rest of the window.
	waited      time.Duration
	windowBegan time.Time
}

type entry struct {
	ctx     context.Context
	to      slog.Handler
	record  slog.Record
	handled chan struct{}
}

// New returns a queue whose logger waits at most so long for a record to be handled. With 0 it may be used under locks
// that the handler takes.
func New(to slog.Handler, wait time.Duration) *Queue {
	q := &Queue{to: to, wait: wait}
	q.logger = slog.New(handler{queue: q, to: to})
	return q
}

// Logger returns the logger that writes to the queue.
func (q *Queue) Logger() *slog.Logger { return q.logger }

// Flush waits until the queue is empty, for at most d.
func (q *Queue) Flush(d time.Duration) {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle != nil {
		await(idle, d)
	}
}

func await(done <-chan struct{}, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

func (q *Queue) put(e entry) {
	q.mu.Lock()
	if len(q.waiting) >= maxWaiting {
		q.dropped++
		q.mu.Unlock()
		return
	}
	q.waiting = append(q.waiting, e)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.drain() // exits when the queue is empty
	}
	began := time.Now()
	if began.Sub(q.windowBegan) >= waitWindow {
		q.windowBegan = began
		q.waited = 0
	}
	waits := q.waited < q.wait && !q.overdue
	q.mu.Unlock()
	if !waits {
		return
	}

	handled := await(e.handled, q.wait)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waited += time.Since(began)
	if !handled {
		q.overdue = q.idle != nil
	}
}

func (q *Queue) drain() {
	finished := false
	defer func() {
		if !finished { // the handler has called runtime.Goexit
			go q.drain()
		}
	}()
	for e, ok := q.next(); ok; e, ok = q.next() {
		e.handle()
	}
	finished = true
}

// next takes the oldest record. If there is none, the queue is idle.
func (q *Queue) next() (e entry, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 {
		e = q.waiting[0]
		q.waiting[0] = entry{}
		q.waiting = q.waiting[1:]
		return e, true
	}
	if q.dropped > 0 {
		r := slog.NewRecord(time.Now(), slog.LevelWarn, "log records dropped: log handler is too slow", 0)
		r.Add("lost", q.dropped)
		q.dropped = 0
		return entry{context.Background(), q.to, r, make(chan struct{})}, true
	}
	close(q.idle)
	q.idle = nil
	q.waiting = nil
	q.overdue = false
	return e, false
}

func (e entry) handle() {
	defer close(e.handled)
	_ = guard.Call(func() { // there is no other log for a panic or an error
		if e.to.Enabled(e.ctx, e.record.Level) {
			_ = e.to.Handle(e.ctx, e.record)
		}
	})
}

// handler implements slog.Handler.
type handler struct {
	queue *Queue
	to    slog.Handler
	attrs []slog.Attr // for each record, since even WithAttrs of the user's handler may block
}

// Enabled leaves the question to the goroutine of the queue, except for debug records, which are frequent.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || h.to.Enabled(ctx, level)
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	record := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	record.AddAttrs(h.attrs...)
	for a := range r.Attrs {
		record.AddAttrs(a)
	}
	h.queue.put(entry{ctx, h.to, record, make(chan struct{})})
	return nil
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = slices.Concat(h.attrs, attrs)
	return h
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{queue: h.queue, to: h.to.WithAttrs(h.attrs).WithGroup(name)}
}
