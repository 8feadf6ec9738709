// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowLog notes what it gets, and panics at what says so.
type slowLog struct {
	mu    *sync.Mutex
	lines *[]string
	pause time.Duration
}

func (h slowLog) Handle(_ context.Context, r slog.Record) error {
	<-time.After(h.pause)
	h.mu.Lock()
	defer h.mu.Unlock()
	*h.lines = append(*h.lines, r.Message)
	r.Attrs(func(a slog.Attr) bool { a.Value.Resolve(); return true })
	if strings.HasPrefix(r.Message, "panic") {
		panic(errors.New(r.Message))
	}
	return nil
}
func (h slowLog) WithAttrs([]slog.Attr) slog.Handler           { return h }
func (h slowLog) WithGroup(string) slog.Handler                { return h }
func (h slowLog) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }

// Records reach the handler in order, whatever it does with them; a slow one holds up nobody, and hears how many it
// has missed.
func TestLogQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var lines []string
		log, q := queuedLogger(slog.New(slowLog{&mu, &lines, time.Millisecond}))
		mu.Lock()
		log.Info("1")
		log.Debug("not wanted")
		log.With("a", 1).WithGroup("g").Info("panic 2")
		log.Info("3")
		mu.Unlock()
		q.flush(time.Second)
		if s := fmt.Sprint(lines); s != "[1 panic 2 3]" {
			t.Error(s)
		}
		lines = nil
		began := time.Now()
		for i := range 3 * maxLogged {
			log.Info(fmt.Sprint(i))
		}
		if d := time.Since(began); d > 0 {
			t.Errorf("a slow handler held up who logs for %v", d)
		}
		q.flush(time.Hour)
		if n := len(lines); n > 2*maxLogged+2 || !strings.Contains(strings.Join(lines, "\n"), "cluster log records dropped") {
			t.Errorf("%d lines, the last %q", n, lines[n-1])
		}
	})
}
