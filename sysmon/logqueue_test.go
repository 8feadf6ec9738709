// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/sysmon"
)

// pipe is a log that takes nothing until it is opened.
type pipe struct {
	slog.Handler
	open chan struct{}

	mu    sync.Mutex
	lines []string
}

func (*pipe) Enabled(context.Context, slog.Level) bool { return true }

func (p *pipe) Handle(_ context.Context, r slog.Record) error {
	<-p.open
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lines = append(p.lines, r.Message)
	return nil
}

// blocked runs f with a monitor whose log stands still, and gives what is logged once it goes on.
func blocked(t *testing.T, f func(t *testing.T, m *sysmon.Monitor)) (lines []string) {
	synctest.Test(t, func(t *testing.T) {
		log := &pipe{Handler: slog.DiscardHandler, open: make(chan struct{})}
		n, err := banyan.Start("ill@127.0.0.1", banyan.WithLogger(slog.New(log)))
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			close(log.open)
			synctest.Wait()
			lines = log.lines
			if err := n.Stop(context.Background()); err != nil {
				t.Error(err)
			}
		}()
		f(t, sysmon.Start(n))
	})
	return lines
}

// Alarms are set, cleared and told while the log stands still, and the monitor can be stopped.
func TestLogStandsStill(t *testing.T) {
	lines := blocked(t, func(t *testing.T, m *sysmon.Monitor) {
		var cured atomic.Bool
		m.AddSource(func(time.Time) []sysmon.Reading {
			if cured.Load() {
				return nil
			}
			return []sysmon.Reading{{Kind: "paper", Over: true}}
		})
		expect(t, m, 2*time.Second, "paper")
		cured.Store(true)
		expect(t, m, 10*time.Second)
		m.Note(sysmon.Event{What: sysmon.Action, Text: "refilled"})
		if events := m.Recent(10); len(events) != 3 {
			t.Errorf("%+v", events)
		}
		m.Stop()
	})
	if got := strings.Join(lines, "; "); got != "alarm: paper; alarm cleared: paper; event recorded" {
		t.Error(got)
	}
}

func TestRecordsThatWaitAreBounded(t *testing.T) {
	lines := blocked(t, func(_ *testing.T, m *sysmon.Monitor) {
		for range 1500 {
			m.Note(sysmon.Event{What: sysmon.Action, Text: "refilled"})
		}
	})
	if len(lines) > 1100 || !strings.Contains(lines[len(lines)-1], "dropped") {
		t.Errorf("%d records, the last is %q", len(lines), lines[len(lines)-1])
	}
}
