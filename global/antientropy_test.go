// SPDX-License-Identifier: Apache-2.0

package global

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/supervisor"
)

// connectedServers are nodes with name servers, which have begun to meet.
func connectedServers(t *testing.T, names ...string) (nodes []*banyan.Node) {
	visible := banyantest.DistConfig(func(c *dist.Config) { c.Visible = true })
	sim := banyantest.Cluster(t, banyantest.Nodes(names...), visible)
	for _, name := range names {
		tree := supervisor.New("", supervisor.OneForOne, supervisor.Spec{ID: "global", Start: Config{}.Launch})
		if _, err := tree.Start(sim.Node(name)); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, sim.Node(name))
	}
	sim.Connect()
	return nodes
}

// Each node has got names that the others have not heard of, and one of them clashes. They come to agree over the
// links that they have.
func TestNamesThatDifferAreRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := connectedServers(t, "a@sim", "b@sim", "c@sim")
		<-time.After(15 * time.Second)
		began, want := time.Now(), map[atom]banyan.PID{}
		for _, n := range nodes {
			pid, err := banyan.Go(n, func(self *banyan.Self) error { return pause(self, time.Hour) })
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range []atom{n.Name(), "shared"} {
				register := banyan.Ask[any]{Term: etf.Tuple{atom("register"), name, pid, RandomNotify.fun}}
				if _, err := banyan.Call(n.Context(t.Context()), banyan.At[banyan.Foreign](serverName, ""), register); err != nil {
					t.Fatal(err)
				}
			}
			want[n.Name()] = pid
		}
		for i := 0; time.Since(began) < 2*time.Minute; i++ { // meanwhile they stay one cluster
			one, other := nodes[i%3].Context(t.Context()), nodes[(i+1)%3].Context(t.Context())
			if err := Register(one, i, want["a@sim"]); err != nil {
				t.Fatal(err)
			}
			if _, err := Whereis(other, i); err != nil {
				t.Fatal("a name has passed a node by:", err)
			}
			<-time.After(170 * time.Millisecond)
		}
		winner, err := Whereis(nodes[0].Context(t.Context()), atom("shared"))
		if err != nil {
			t.Fatal(err)
		}
		want["shared"] = winner
		for _, n := range nodes {
			ctx := n.Context(t.Context())
			for name, pid := range want {
				if got, err := Whereis(ctx, name); got != pid {
					t.Errorf("%s has %v for %s, not %v: %v", n.Name(), got, name, pid, err)
				}
			}
			if known, err := Known(ctx); len(known) != 2 {
				t.Errorf("%s knows %v: %v", n.Name(), known, err)
			}
			for _, l := range n.Transport().(*dist.Transport).Links() {
				if l.Began.After(began) {
					t.Errorf("%s has lost its link to %s", n.Name(), l.Node)
				}
			}
		}
	})
}

// Names that are being changed differ each time, and by something else. A difference that stays is repaired once.
func TestOnlyALastingDifferenceIsRepaired(t *testing.T) {
	c := newCore("a@h", banyan.PID{}, Config{}.limits(), false, 1, 1)
	c.links["b@h"], c.peers["b@h"] = true, peer{banyan: true}
	for i, by := range []byte{1, 2, 3, 3, 0, 3, 3, 3, 3, 3, 3, 3} {
		c.known["b@h"] = version
		his := c.digest()
		his[digestSize-1] ^= by
		c.compareDigest("b@h", his)
		if repairs := len(c.take()) > 0; repairs != (i == 7) {
			t.Errorf("digest %d: repairs: %v", i, repairs)
		}
	}
}

// A node that loses the request is asked again, also after the session was begun anew for another reason.
func TestRepairIsAskedForUntilItBegins(t *testing.T) {
	c := newCore("a@h", banyan.PID{}, Config{}.limits(), false, 1, 1)
	c.links["b@h"], c.known["b@h"] = true, version
	c.repair("b@h")
	asks := func(e effect) bool { tag, _, _ := split(e.term); return tag == "banyan_repair" }
	for i := range 20 {
		if !slices.ContainsFunc(c.take(), asks) {
			t.Fatalf("not asked at check %d", i)
		}
		c.check(i == 0)
	}
}
