// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"runtime"
	"runtime/metrics"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
)

// worksWell answers, and fails when it is told to.
type worksWell struct{}

type sayHello struct{}

func (sayHello) Call(*worksWell, *banyan.Self) (string, error) { return "hello", nil }

type breakDown struct{}

func (breakDown) Cast(*worksWell, *banyan.Self) error { return errors.New("broken") }

func TestSamplesAndTotals(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		child := &procinfo.Child{ID: "greeter"}
		child.Restarts.Store(2)
		ref, err := banyan.SpawnState(n, &worksWell{}, friend.Of[banyan.Node]().Supervised(child))
		if err != nil {
			t.Fatal(err)
		}
		other, err := banyan.SpawnState(n, &worksWell{})
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if _, err := banyan.Call(outside(n), ref, sayHello{}); err != nil {
				t.Fatal(err)
			}
		}
		seen := map[banyan.PID]procinfo.Sample{}
		friend.Of[banyan.Node]().Samples(n, func(s *procinfo.Sample) bool {
			seen[s.PID] = *s
			return true
		})
		if s := seen[ref.PID()]; len(seen) != 2 || s.In != 3 || s.Label != "greeter" || s.Restarts != 2 || s.Started.IsZero() || s.Kind != "*banyan_test.worksWell" {
			t.Errorf("%d processes, %+v", len(seen), s)
		}
		if s := seen[other.PID()]; !s.Started.IsZero() || s.Label != "" {
			t.Errorf("a process that tells nothing: %+v", s)
		}
		if i, _ := n.Info(ref.PID()); i.Label != "greeter" || i.Restarts != 2 || i.Started.IsZero() {
			t.Errorf("%+v", i)
		}
		if allocs := testing.AllocsPerRun(10, func() { friend.Of[banyan.Node]().Samples(n, func(*procinfo.Sample) bool { return true }) }); allocs > 1 { // the sample, which f might keep
			t.Errorf("%v allocations", allocs)
		}

		if err := banyan.Cast(outside(n), ref, breakDown{}); err != nil {
			t.Fatal(err)
		}
		gone(t, n, ref.PID())
		if got := friend.Of[banyan.Node]().Totals(n); got.Started != 2 || got.Restarted != 1 || got.Crashed != 1 || got.In != 4 {
			t.Errorf("%+v", got)
		}
		list := friend.Of[banyan.Node]().Crashes(n)
		if len(list) != 1 || list[0].PID != ref.PID() || list[0].Label != "greeter" || list[0].Reason != "broken" || !strings.HasSuffix(list[0].LastMessage, "breakDown") {
			t.Errorf("%+v", list)
		}
		for range 70 { // more than are remembered
			r, err := banyan.SpawnState(n, &worksWell{})
			if err != nil {
				t.Fatal(err)
			}
			_ = banyan.Cast(outside(n), r, breakDown{})
			gone(t, n, r.PID())
		}
		list = friend.Of[banyan.Node]().Crashes(n)
		if len(list) != 64 || list[0].PID == ref.PID() {
			t.Errorf("%d are remembered, the first %v", len(list), list[0].PID)
		}
	})
}

// holds waits in its handler.
type holds struct{ until chan struct{} }

type hold struct{}

func (hold) Cast(s *holds, _ *banyan.Self) error { <-s.until; return nil }

func TestMailboxAndStack(t *testing.T) {
	n := quietNode(t)
	s := &holds{make(chan struct{})}
	defer close(s.until)
	ref, err := banyan.SpawnState(n, s)
	if err != nil {
		t.Fatal(err)
	}
	if got := n.Stack(ref.PID()); got != "" {
		t.Errorf("an idle server has the stack %s", got)
	}
	for range 5 {
		if err := banyan.Cast(n.Context(context.Background()), ref, hold{}); err != nil {
			t.Fatal(err)
		}
	}
	for !strings.Contains(n.Stack(ref.PID()), "hold.Cast") {
		runtime.Gosched() // until the handler runs
	}
	if got := n.Mailbox(ref.PID(), 3); len(got) != 3 || !strings.HasSuffix(got[0].Type, "hold") {
		t.Errorf("waiting: %+v", got)
	}
}

func TestStackStopsTheWorldOnce(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		ref, err := banyan.SpawnState(n, &worksWell{})
		if err != nil {
			t.Fatal(err)
		}
		for range 2000 {
			go func() { <-t.Context().Done() }()
		}
		stops := func() (sum uint64) {
			s := []metrics.Sample{{Name: "/sched/pauses/total/other:seconds"}}
			metrics.Read(s)
			for _, count := range s[0].Value.Float64Histogram().Counts {
				sum += count
			}
			return sum
		}
		before := stops()
		n.Stack(ref.PID())
		if got := stops() - before; got != 1 {
			t.Errorf("%d stops", got)
		}
	})
}
