// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/friend"
)

// pages is what nodes have logged.
type pages struct {
	mu   sync.Mutex
	text strings.Builder
}

func (p *pages) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(b)
}

// about gives what was logged of one node by the others, without times, sorted, and begins a new page.
func (p *pages) about(name string) (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for line := range strings.Lines(p.text.String()) {
		if _, text, _ := strings.Cut(line, " level="); strings.Contains(text, "="+name) || strings.Contains(text, ", "+name) {
			all = append(all, strings.TrimSpace(text))
		}
	}
	p.text.Reset()
	slices.Sort(all)
	return all
}

// The log of a node says in a line each who comes, crashes, drains and leaves, and no more.
func TestLogTellsWhoComesAndGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pages
		w := newWorld(t, 3, banyantest.NodeOptions(banyan.WithLogger(slog.New(slog.NewTextHandler(&p, nil)))))
		w.awaitAll(settled)
		expect := func(want ...string) {
			t.Helper()
			<-time.After(2 * time.Second)
			got := p.about("n03@sim")
			if strings.Join(got, "\n") != strings.Join(want, "\n") {
				t.Errorf("two nodes say of n03\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		}
		expect(`INFO msg="members joined" members="n02@sim, n03@sim"`, `INFO msg="members joined" members=n03@sim`)

		w.sim.Kill("n03@sim")
		w.await(w.c["n02@sim"], settled, "n03 unreachable", is("n03@sim", cluster.Up, cluster.Unreachable))
		suspect := `WARN msg="member is suspect: its connection is lost or silent" member=n03@sim was=reachable`
		unreachable := `WARN msg="member is unreachable from all nodes" member=n03@sim was=suspect`
		expect(suspect, suspect, unreachable, unreachable)
		w.sim.Restart("n03@sim")
		w.start("n03@sim")
		w.awaitAll(settled)
		joined := `INFO msg="members joined" members=n03@sim`
		expect(joined, joined)

		if err := w.c["n03@sim"].Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		draining := `INFO msg="member is draining" member=n03@sim`
		left := `INFO msg="member left the cluster" member=n03@sim`
		expect(draining, draining, left, left)
		if err := w.sim.Node("n03@sim").Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
		expect()
	})
}

// The log names the mistakes that let a node join and keep it from working.
func TestLogNamesWrongSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pages
		w := newWorld(t, 2, p.option())
		w.awaitAll(settled)
		<-time.After(time.Second)
		w.spoilLink("n01@sim", "n02@sim")
		<-time.After(15 * time.Second)
		if n := p.count("connecting to it failed", "member=n02@sim", "cookie"); n == 0 || n > 3 {
			t.Errorf("%d lines on the link", n)
		}
		w.sim.Start("b@sim")
		w.change = func(c *cluster.Config) { c.Advertise = "127.0.0.1" }
		w.start("b@sim")
		if n := p.count("advertises a loopback", "member=b@sim"); n < 2 {
			t.Errorf("%d lines on the address", n)
		}
	})
}

// A function that another node asks for in vain is one line with its name.
func TestLogNamesUndefinedFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pages
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"), p.option())
		if _, err := friend.Of[banyan.Node]().RunAt(sim.Node("a@sim").Context(t.Context()), "b@sim", "shop", "missing", nil); err != nil {
			t.Fatal(err)
		}
		if n := p.count("shop:missing/0"); n != 1 {
			t.Errorf("%d lines", n)
		}
	})
}
