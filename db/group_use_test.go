// SPDX-License-Identifier: Apache-2.0

package db

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestLeadersFollowUse: the groups of a table are led by the node that uses it, and others lead when that node is
// killed.
func TestLeadersFollowUse(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		leads := func(name string) (n int) {
			for _, g := range databaseOf(p.dbs[name]).member.watch.leads() {
				if txn.ClassOf(g) == txn.Disk {
					n++
				}
			}
			return n
		}
		spread := func() bool {
			return !slices.ContainsFunc(p.names, func(name string) bool { n := leads(name); return n < 2 || n > 3 })
		}
		p.until(time.Minute, "leaders are spread", spread)
		w := &writer{}
		w.run(t, p.dbs["n2@sim"])
		p.until(20*time.Second, "the node that writes leads", func() bool { return leads("n2@sim") > txn.Groups/2 })
		w.end(t, p.dbs["n2@sim"])
		p.until(2*time.Minute, "leaders are spread again", spread)
		p.sim.Kill("n2@sim")
		_ = p.dbs["n2@sim"].Close() // its node is gone
		delete(p.dbs, "n2@sim")
		time.Sleep(4 * time.Second) //lint:sleep virtual time
		checkStates(t, p, "n1@sim", "up", "down", "up")
	})
}

// checkStates compares what a node says of the nodes, by name.
func checkStates(t *testing.T, p *party, name string, want ...string) {
	t.Helper()
	st, err := At(p.sim.Node(name).Name()).Status(p.sim.Node(name).Context(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	states := map[string]string{}
	for _, n := range st.Nodes {
		states[string(n.Name)] = n.State
	}
	for i, state := range want {
		if got := states[p.names[i]]; got != state {
			t.Errorf("%s says that %s is %s, want %s", name, p.names[i], got, state)
		}
	}
}
