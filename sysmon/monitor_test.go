// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/sysmon"
)

// patient waits in its handler until it is let go.
type patient struct{ until chan struct{} }

type wait struct{}

func (wait) Cast(s *patient, _ *banyan.Self) error { <-s.until; return nil }

type fail struct{}

func (fail) Cast(*patient, *banyan.Self) error { return errors.New("out of paper") }

// ill runs f on a node that is watched, in virtual time.
func ill(t *testing.T, l sysmon.Limits, f func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor)) {
	synctest.Test(t, func(t *testing.T) {
		n, err := banyan.Start("ill@127.0.0.1", banyan.WithLogger(slog.New(slog.NewTextHandler(io.Discard, nil))))
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := n.Stop(context.Background()); err != nil {
				t.Error(err)
			}
		}()
		f(n.Context(t.Context()), n, sysmon.Start(n, l))
	})
}

// after lets the monitor look d long, and gives the kinds of alarms.
func after(m *sysmon.Monitor, d time.Duration) (kinds []sysmon.Kind) {
	<-time.After(d + time.Millisecond)
	for _, a := range m.Alarms() {
		kinds = append(kinds, a.Kind)
	}
	return kinds
}

func TestStuckHandlerAndQueue(t *testing.T) {
	ill(t, sysmon.Limits{Queue: 50}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		s := &patient{make(chan struct{})}
		ref, err := banyan.SpawnState(n, s, banyan.Name("printer"))
		if err != nil {
			t.Fatal(err)
		}
		if got := after(m, 10*time.Second); len(got) != 0 {
			t.Fatalf("a healthy node has the alarms %v", got)
		}
		for range 60 {
			if err := banyan.Cast(ctx, ref, wait{}); err != nil {
				t.Fatal(err)
			}
		}
		if got := after(m, 2*time.Second); !slices.Equal(got, []sysmon.Kind{sysmon.LongQueue}) {
			t.Fatalf("after 2 s: %v", got)
		}
		// That it hangs is why they wait: there is one alarm then.
		if got := after(m, 7*time.Second); !slices.Equal(got, []sysmon.Kind{sysmon.LongHandler}) {
			t.Fatalf("after 9 s: %v", got)
		}
		for _, a := range m.Alarms() {
			if a.On != "printer" || a.PID != ref.PID() || a.Text == "" || a.Advice == "" {
				t.Errorf("%+v", a)
			}
		}
		close(s.until)
		if got := after(m, 10*time.Second); len(got) != 0 {
			t.Errorf("10 s after the cure: %v", got)
		}
	})
}

func TestCrashesAndListeners(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		heard := make(chan sysmon.Event, 100)
		listener, err := banyan.Go(n, func(self *banyan.Self) error {
			for {
				e, err := self.Receive(self)
				if err != nil {
					return nil
				}
				if e, ok := e.(sysmon.Event); ok {
					heard <- e
				}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		m.Subscribe(listener)
		ctx, cancel := context.WithCancel(ctx)
		var seen []sysmon.Event
		events := m.Events(ctx)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for e := range events {
				seen = append(seen, e)
			}
		}()
		for range 3 {
			ref, err := banyan.SpawnState(n, &patient{}, friend.Of[banyan.Node]().Supervised(&procinfo.Child{ID: "printer"}))
			if err != nil {
				t.Fatal(err)
			}
			if err := banyan.Cast(ctx, ref, fail{}); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Second)
		}
		if got := after(m, time.Second); !slices.Equal(got, []sysmon.Kind{sysmon.Crashing}) {
			t.Errorf("%v", got)
		}
		if got := after(m, 10*time.Second); len(got) != 0 {
			t.Errorf("10 s after the last crash: %v", got)
		}
		cancel()
		<-done
		var text []string
		for _, e := range seen {
			text = append(text, string(e.What)+" "+e.On)
		}
		if want := []string{"crash printer", "crash printer", "crash printer", "alarm printer", "cleared printer"}; !slices.Equal(text, want) {
			t.Errorf("events %q, want %q", text, want)
		}
		if len(heard) != len(seen) {
			t.Errorf("the process heard %d events of %d", len(heard), len(seen))
		}
	})
}

func TestSourcesAndLimits(t *testing.T) {
	ill(t, sysmon.Limits{}, func(_ context.Context, n *banyan.Node, m *sysmon.Monitor) {
		m.AddSource(func(time.Time) []sysmon.Reading {
			return []sysmon.Reading{{Kind: "paper", On: "tray 2", Text: "no paper", Over: true}}
		})
		if got := after(m, 2*time.Second); !slices.Equal(got, []sysmon.Kind{"paper"}) {
			t.Errorf("%v", got)
		}
		if sysmon.Of(n) != m || sysmon.Start(n) != m {
			t.Error("a node has more than one monitor")
		}
		if got := fmt.Sprint(m.Recent(1)); got == "[]" {
			t.Error("no event")
		}
	})
}
