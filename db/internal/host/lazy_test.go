// SPDX-License-Identifier: Apache-2.0

package host_test

import (
	"testing"

	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/state"
)

const lazyEntry = "lazy"

// lazyGroup is a group of three that has just committed a lazy entry.
type lazyGroup struct {
	*three
	lead, eager, lazy uint64
}

func newLazyGroup(t *testing.T) *lazyGroup {
	t.Helper()
	g := &lazyGroup{three: newThree(t, 1)}
	g.ticks(30)
	g.propose(1)
	g.lead = g.leader(1)
	g.write(1)
	g.eager, g.lazy = g.lead%3+1, (g.lead+1)%3+1
	if g.last(g.lazy) > g.last(g.eager) {
		g.eager, g.lazy = g.lazy, g.eager
	}
	if g.last(g.eager) != g.last(g.lead) || g.last(g.lazy) == g.last(g.lead) {
		t.Fatalf("the logs end at %d, %d and %d, want one behind", g.last(1), g.last(2), g.last(3))
	}
	return g
}

func (g *lazyGroup) status(node uint64) host.Status {
	st, _ := g.cores[node-1].Status(1)
	return st
}

func (g *lazyGroup) last(node uint64) uint64 { return g.status(node).Last.Index }

// begin proposes a lazy entry. The result becomes true when that is committed.
func (g *lazyGroup) begin() *bool {
	committed := new(bool)
	g.cores[g.lead-1].Propose(1, []byte(lazyEntry), func(r host.Result) { *committed = r.Err == nil })
	g.settle()
	return committed
}

// write commits n lazy entries, one at a time, without a tick or a timer.
func (g *lazyGroup) write(n int) {
	g.t.Helper()
	for range n {
		if !*g.begin() {
			g.t.Fatal("a commit waits for a timer")
		}
	}
}

func TestLazyFollowerGetsOneBatch(t *testing.T) {
	g := newLazyGroup(t)
	before := g.appends
	g.write(20)
	g.ticks(1)
	if eager, lazy := g.appends[g.eager-1]-before[g.eager-1], g.appends[g.lazy-1]-before[g.lazy-1]; eager < 20 || lazy != 1 {
		t.Errorf("the followers synced %d and %d times, want at least 20, and 1", eager, lazy)
	}
	g.ticks(2)
	if got, want := g.status(g.lazy).Applied.Index, g.last(g.lead); got != want {
		t.Errorf("the lazy follower has applied up to %d, want %d", got, want)
	}
	g.ticks(30)
	if g.quiet(1) != 3 {
		t.Error("the group does not become quiet")
	}
}

func TestLagOfLazyFollowerIsBounded(t *testing.T) {
	g := newLazyGroup(t)
	g.write(1000)
	if lag := g.last(g.lead) - g.status(g.lazy).Applied.Index; lag > 3*64 {
		t.Errorf("the lazy follower is %d entries behind", lag)
	}
}

func TestSlowFollowerDelaysOneCommit(t *testing.T) {
	for _, fault := range []string{"paused", "slow disk"} {
		g := newLazyGroup(t)
		if fault == "paused" {
			g.lost = func(from, to uint64, _ *host.Message) bool { return from == g.eager || to == g.eager }
		} else {
			g.slow = g.eager
		}
		committed, leader := g.begin(), g.cores[g.lead-1]
		if *committed || leader.Awaited() == 0 {
			t.Fatalf("%s: committed with one copy: %v; awaited: %d", fault, *committed, leader.Awaited())
		}
		leader.Hurry()
		g.settle()
		if !*committed {
			t.Fatalf("%s: not committed after Hurry", fault)
		}
		g.write(10)
		g.ticks(3)
		g.write(10)
	}
}

func TestEagerFollowerIsInAnotherZone(t *testing.T) {
	for _, zones := range [][]string{{"a", "a", "b"}, {"a", "b", "a"}, {"b", "a", "a"}} {
		g := &lazyGroup{three: newThree(t, 1, zones...)}
		g.ticks(30)
		g.propose(1)
		g.lead = g.leader(1)
		g.write(1)
		have := map[string]bool{}
		for i, zone := range zones {
			have[zone] = have[zone] || g.last(uint64(i+1)) == g.last(g.lead)
		}
		if !have["a"] || !have["b"] {
			t.Errorf("zones %v: the entry is only in one: %v", zones, have)
		}
	}
}

func TestFailoverDoesNotWaitForLazyFollower(t *testing.T) {
	ticksToLead := func(caughtUp bool) (ticks int) {
		g := newLazyGroup(t)
		if caughtUp {
			g.propose(1)
		}
		committed := g.last(g.lead)
		g.lost = func(from, to uint64, _ *host.Message) bool { return from == g.lead || to == g.lead }
		g.cores[g.eager-1].PeerDown(g.lead)
		g.cores[g.lazy-1].PeerDown(g.lead)
		for ; g.leader(1) == g.lead && ticks < 100; ticks++ {
			g.cores[g.eager-1].Tick()
			g.cores[g.lazy-1].Tick()
			g.settle()
		}
		if st := g.status(g.leader(1)); st.Applied.Index <= committed {
			t.Errorf("the new leader has applied %d entries, and %d were committed before", st.Applied.Index, committed)
		}
		return ticks
	}
	if behind, even := ticksToLead(false), ticksToLead(true); behind > even {
		t.Errorf("the election takes %d ticks with a follower behind, and %d without", behind, even)
	}
}

func TestLazyFollowerCatchesUpOnDemand(t *testing.T) {
	for name, demand := range map[string]func(*lazyGroup){
		"prompt entry": func(g *lazyGroup) { g.propose(1) },
		"read": func(g *lazyGroup) {
			g.cores[g.lead-1].ReadIndex(1, func(at state.Applied, _ error) { g.cores[g.lazy-1].Await(1, at, func(error) {}) })
		},
		"transfer": func(g *lazyGroup) {
			if err := g.cores[g.lead-1].Transfer(1, g.lazy); err != nil {
				t.Error(err)
			}
		},
	} {
		g := newLazyGroup(t)
		want := g.last(g.lead)
		demand(g)
		g.settle()
		if g.status(g.lazy).Applied.Index < want {
			t.Errorf("%s: the follower has applied up to %d, want %d", name, g.status(g.lazy).Applied.Index, want)
		}
	}
}
