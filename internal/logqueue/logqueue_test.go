// SPDX-License-Identifier: Apache-2.0

package logqueue

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// userLog is a handler that takes its time, and does what a message says.
type userLog struct {
	slog.Handler
	delay time.Duration
	lines []string
}

func (*userLog) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }

func (l *userLog) Handle(_ context.Context, r slog.Record) error {
	<-time.After(l.delay)
	line := r.Message
	for a := range r.Attrs {
		line += " " + a.String()
	}
	l.lines = append(l.lines, line)
	switch r.Message {
	case "panic":
		panic("a bug in the handler")
	case "exit":
		runtime.Goexit()
	}
	return nil
}

func TestRecordsAreHandledBeforeTheCallReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &userLog{delay: time.Millisecond}
		log := New(to, NodeWait).Logger()
		log.Info("not wanted")
		log.Warn("panic")
		log.Warn("exit")
		log.With("a", 1).Warn("last", "b", 2)
		if want := []string{"panic", "exit", "last a=1 b=2"}; !slices.Equal(to.lines, want) {
			t.Errorf("got %q, want %q", to.lines, want)
		}
	})
}

func TestWaitsShareABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := New(&userLog{delay: NodeWait / 2}, NodeWait)
		began := time.Now()
		for range 200 {
			q.Logger().Warn("saving failed")
		}
		if took := time.Since(began); took != NodeWait {
			t.Errorf("logging took %v", took)
		}
		q.Flush(time.Minute)
	})
}

func TestSlowHandlerDelaysOnlyOneRecord(t *testing.T) {
	for _, wait := range []time.Duration{0, NodeWait} {
		synctest.Test(t, func(t *testing.T) {
			to := &userLog{delay: time.Minute}
			q := New(to, wait)
			began := time.Now()
			q.Logger().Warn("first")
			synctest.Wait()
			for i := range maxWaiting + 5 {
				q.Logger().Warn(fmt.Sprint(i))
			}
			if took := time.Since(began); took != wait {
				t.Errorf("logging took %v, want %v", took, wait)
			}
			q.Flush(24 * time.Hour)
			want := []string{fmt.Sprint(maxWaiting - 1), "log records dropped: log handler is too slow lost=5"}
			if last := to.lines[len(to.lines)-2:]; !slices.Equal(last, want) {
				t.Errorf("the last lines are %q, want %q", last, want)
			}
		})
	}
}
