// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/guard"
)

// maxLogged bounds the records that wait for a log handler; what comes beyond is counted, and the count logged.
const maxLogged = 1024

// logQueue hands records to the user's log handler on a goroutine of its own, in order. So whoever logs may hold
// locks, the cluster's and memberlist's, while the handler may take its time, ask the cluster how it is, or panic.
type logQueue struct {
	mu      sync.Mutex
	waiting []logged      // guarded by mu
	lost    int           // guarded by mu
	idle    chan struct{} // closed when nothing is left; nil while nothing is to be done. Guarded by mu
}

// logged is a record on its way to a handler.
type logged struct {
	to     slog.Handler
	record slog.Record
}

// queuedHandler is a slog.Handler before the user's.
type queuedHandler struct {
	queue *logQueue
	to    slog.Handler
}

// queuedLogger is a logger that may be used under locks.
func queuedLogger(to *slog.Logger) (*slog.Logger, *logQueue) {
	q := &logQueue{}
	return slog.New(queuedHandler{q, to.Handler()}), q
}

// Enabled says yes: the user's handler is asked when the record gets there.
func (h queuedHandler) Enabled(context.Context, slog.Level) bool { return true }

// Handle puts the record into the queue.
func (h queuedHandler) Handle(_ context.Context, r slog.Record) error {
	h.queue.put(logged{h.to, r.Clone()})
	return nil
}

// WithAttrs is for records with attributes in common.
func (h queuedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return queuedHandler{h.queue, h.to.WithAttrs(attrs)}
}

// WithGroup is for records with a group in common.
func (h queuedHandler) WithGroup(name string) slog.Handler {
	return queuedHandler{h.queue, h.to.WithGroup(name)}
}

func (q *logQueue) put(l logged) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) >= maxLogged {
		q.lost++
		return
	}
	q.waiting = append(q.waiting, l)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.hand()
	}
}

// hand gives the handlers what waits, and ends when nothing is left.
func (q *logQueue) hand() {
	for {
		q.mu.Lock()
		list, lost := q.waiting, q.lost
		q.waiting, q.lost = nil, 0
		if len(list) == 0 {
			close(q.idle)
			q.idle = nil
			q.mu.Unlock()
			return
		}
		q.mu.Unlock()
		for _, l := range list {
			l.hand()
		}
		if lost > 0 {
			r := slog.NewRecord(time.Now(), slog.LevelWarn, fmt.Sprintf("log handler too slow: %d cluster log records dropped", lost), 0)
			logged{list[0].to, r}.hand()
		}
	}
}

// hand calls the user's handler. What it panics with there is no log to tell in.
func (l logged) hand() {
	_ = guard.Call(func() {
		if ctx := context.Background(); l.to.Enabled(ctx, l.record.Level) {
			_ = l.to.Handle(ctx, l.record) // as slog does
		}
	})
}

// flush waits until all has been handed over, for at most d.
func (q *logQueue) flush(d time.Duration) {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle == nil {
		return
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-idle:
	case <-t.C:
	}
}
