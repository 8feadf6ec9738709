// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	maxUnlogged = 1000       // records that wait; more are lost, and counted
	logWait     = every / 10 // how long the monitor waits for its log
)

// logQueue hands records to the node's log on a goroutine of its own. A log may stand still, as on a full pipe or a
// disk that hangs. Alarms are needed most then.
type logQueue struct {
	to slog.Handler

	mu      sync.Mutex
	waiting []slog.Record
	lost    int
	idle    chan struct{} // closed when nothing waits any more; nil while nothing does
}

func record(level slog.Level, text string, args ...any) slog.Record { //lint:any as slog has them
	r := slog.NewRecord(time.Now(), level, text, 0)
	r.Add(args...)
	return r
}

// write returns when the log has the records, or after logWait.
func (q *logQueue) write(list ...slog.Record) {
	if len(list) == 0 {
		return
	}
	q.mu.Lock()
	fit := min(len(list), maxUnlogged-len(q.waiting))
	q.waiting, q.lost = append(q.waiting, list[:fit]...), q.lost+len(list)-fit
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.hand()
	}
	idle := q.idle
	q.mu.Unlock()
	select {
	case <-idle:
	case <-time.After(logWait):
	}
}

// hand gives the log what waits, and ends when nothing does.
func (q *logQueue) hand() {
	ctx := context.Background()
	for list := q.take(); len(list) > 0; list = q.take() {
		for _, r := range list {
			if q.to.Enabled(ctx, r.Level) {
				_ = q.to.Handle(ctx, r) // there is no other log to tell
			}
		}
	}
}

// take gives what waits. If that is nothing, the queue is idle.
func (q *logQueue) take() []slog.Record {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := q.waiting
	if q.lost > 0 {
		list = append(list, record(slog.LevelWarn, "alarm log records dropped: log handler is too slow", "lost", q.lost))
	}
	if q.waiting, q.lost = nil, 0; len(list) == 0 {
		close(q.idle)
		q.idle = nil
	}
	return list
}
