// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

// work takes its time.
type work struct{ Takes time.Duration }

func (m work) Cast(*patient, *banyan.Self) error { <-time.After(m.Takes); return nil }

func spawn(t *testing.T, n *banyan.Node) banyan.Ref[*patient] {
	t.Helper()
	ref, err := banyan.SpawnState(n, &patient{})
	if err != nil {
		t.Fatal(err)
	}
	return ref
}

func send(ctx context.Context, t *testing.T, to banyan.Ref[*patient], times int, m work) {
	t.Helper()
	for range times {
		if err := banyan.Cast(ctx, to, m); err != nil {
			t.Fatal(err)
		}
	}
}

func expect(t *testing.T, m *sysmon.Monitor, d time.Duration, want ...sysmon.Kind) {
	t.Helper()
	if got := after(m, d); !slices.Equal(got, want) {
		t.Fatalf("want %v, have %+v", want, m.Alarms())
	}
}

// A source that panics or hangs ends neither the program nor the other alarms, and the node can stop.
func TestSourceFails(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, _ *banyan.Node, m *sysmon.Monitor) {
		var calls atomic.Int32
		m.AddSource(func(time.Time) []sysmon.Reading { calls.Add(1); <-ctx.Done(); return nil })
		m.AddSource(func(time.Time) []sysmon.Reading { panic("no paper") })
		m.AddSource(func(time.Time) []sysmon.Reading { return []sysmon.Reading{{Kind: "ink", Over: true}} })
		expect(t, m, 2*time.Second, "ink", sysmon.SourceFailed)
		expect(t, m, 10*time.Second, "ink", sysmon.SourceFailed, sysmon.SourceFailed)
		if calls.Load() != 1 {
			t.Errorf("%d calls hang", calls.Load())
		}
	})
}

// What many processes get counts, however little each gets.
func TestHotAmongMany(t *testing.T) {
	ill(t, sysmon.Limits{Hot: 100}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		var refs []banyan.Ref[*patient]
		for range 500 {
			refs = append(refs, spawn(t, n))
		}
		expect(t, m, time.Second)
		for _, ref := range refs {
			send(ctx, t, ref, 1, work{})
		}
		send(ctx, t, refs[0], 200, work{})
		expect(t, m, time.Second)
		send(ctx, t, refs[0], 200, work{})
		expect(t, m, time.Second, sysmon.HotProcess)
	})
}

// A short queue that moves slowly is an alarm, and it is seen to shrink.
func TestMailboxDelay(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		ref := spawn(t, n)
		send(ctx, t, ref, 900, work{10 * time.Millisecond})
		expect(t, m, 4*time.Second)
		expect(t, m, 3*time.Second, sysmon.LongQueue)
		friend.Of[banyan.Node]().Samples(n, func(s *procinfo.Sample) bool {
			if s.PID == ref.PID() && (s.Queue < 199 || s.Queue > 450) {
				t.Errorf("%d are said to wait, where 200 do", s.Queue)
			}
			return true
		})
		if i, _ := n.Info(ref.PID()); i.Queue < 199 || i.Queue > 450 {
			t.Errorf("Info says that %d wait, where 200 do", i.Queue)
		}
		expect(t, m, 7*time.Second)
	})
}

func TestSuspendedIsSaid(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		if err := banyan.Suspend(ctx, spawn(t, n).PID()); err != nil {
			t.Fatal(err)
		}
		expect(t, m, 5*time.Second, sysmon.LongHandler)
		if text := m.Alarms()[0].Text; !strings.Contains(text, "suspended") {
			t.Error(text)
		}
	})
}

// Two crashes may end a whole tree, before they are an alarm themselves.
func TestSupervisorGivesUp(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		crash := shop(ctx, t, n, 1)
		for range 2 {
			expect(t, m, time.Second)
			crash()
		}
		expect(t, m, time.Second, sysmon.GaveUp)
		if on := m.Alarms()[0].On; on != `supervisor "shop", child "printer"` {
			t.Error(on)
		}
		expect(t, m, 70*time.Second)
		m.Stop()
		if sysmon.Of(n) != nil {
			t.Error("it is still there")
		}
	})
}

// shop starts a supervisor that allows so many restarts in a minute. The function crashes its child.
func shop(ctx context.Context, t *testing.T, n *banyan.Node, intensity int) (crash func()) {
	start := func(context.Context, *banyan.Self) (*patient, error) { return &patient{}, nil }
	if _, err := supervisor.New("shop", supervisor.OneForOne, supervisor.Intensity(intensity, time.Minute),
		supervisor.Worker("printer", start, supervisor.With(banyan.Name("printer")))).Start(n); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := banyan.Cast(ctx, banyan.At[*patient]("printer", n.Name()), fail{}); err != nil {
			t.Fatal(err)
		}
	}
}

// The alarm lasts as long as the restarts count. A child that crashes fast has its own, and there is no second.
func TestNearIntensity(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		crash := shop(ctx, t, n, 5)
		for range 4 {
			expect(t, m, 6*time.Second)
			crash()
		}
		expect(t, m, 2*time.Second, sysmon.NearIntensity)
		if a := m.Alarms()[0]; a.On != "shop" || !strings.Contains(a.Text, "4 of its 5") {
			t.Errorf("%+v", a)
		}
		expect(t, m, 40*time.Second, sysmon.NearIntensity)
		expect(t, m, 10*time.Second)
		expect(t, m, time.Minute)
		for range 4 {
			crash()
			after(m, time.Second)
		}
		expect(t, m, 3*time.Second, sysmon.Crashing)
	})
}

func TestWatcherIsKilled(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		crash := shop(ctx, t, n, 0)
		expect(t, m, 2*time.Second)
		pid, ok := n.Whereis("banyan_sysmon")
		if err := banyan.SendExit(ctx, pid, banyan.ErrKill); err != nil || !ok {
			t.Fatal(ok, err)
		}
		expect(t, m, 2*time.Second)
		crash()
		expect(t, m, time.Second, sysmon.GaveUp)
	})
}
