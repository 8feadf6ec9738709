// SPDX-License-Identifier: Apache-2.0

package outcome

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// failureLog logs the errors that responses do not show, one per second for each public text. Answer has no context
// from which to get a node, so the log is that of the service that the program started last.
type failureLog struct {
	logger atomic.Pointer[slog.Logger] // nil: the default

	mu      sync.Mutex
	last    map[string]time.Time
	skipped map[string]int
}

var failures = failureLog{last: map[string]time.Time{}, skipped: map[string]int{}}

func (f *failureLog) log(o Outcome, err error) {
	if o.Expected || errors.Is(err, context.Canceled) {
		return
	}
	f.mu.Lock()
	skipped := f.skipped[o.Text]
	if time.Since(f.last[o.Text]).Abs() < time.Second {
		f.skipped[o.Text]++
		f.mu.Unlock()
		return
	}
	f.last[o.Text], f.skipped[o.Text] = time.Now(), 0
	f.mu.Unlock()
	level := slog.LevelWarn
	if o.Status == http.StatusInternalServerError {
		level = slog.LevelError
	}
	attrs := []any{"status", o.Status, "error", err, "suppressed", skipped}
	if o.IsUndeclared() {
		attrs = append(attrs, "remedy", "declare it with service.Error if it is meant for the client")
	}
	cmp.Or(f.logger.Load(), slog.Default()).Log(context.Background(), level, "request failed", attrs...)
}

// LogTo sends the errors of Log to a logger, until stop is called.
func LogTo(logger *slog.Logger) (stop func()) {
	failures.logger.Store(logger)
	return func() { failures.logger.CompareAndSwap(logger, nil) }
}

// Log logs the error behind an outcome, unless it is expected.
func Log(o Outcome, err error) { failures.log(o, err) }
