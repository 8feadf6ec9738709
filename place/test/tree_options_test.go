// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// expectCopiesOn checks the nodes of the running copies of a child. want is sorted.
func expectCopiesOn(t *testing.T, ctx context.Context, tree *place.Supervisor, child string, copies int, want ...string) {
	t.Helper()
	var got []string
	for i := range copies {
		why, err := tree.Explain(ctx, fmt.Sprint(child, "/", i))
		if err != nil {
			t.Fatal(err)
		}
		if why.State == "it runs" {
			got = append(got, string(why.Node))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("%s runs on %v, want %v", child, got, want)
	}
}

func TestApartSurvivesFailover(t *testing.T) {
	tree := place.Tree("tree", supervisor.OneForOne,
		place.Child(supervisor.Worker("till", newTill), place.Count(4), place.Apart(route.Node)))
	withShop(t, 3, func(s *shop) {
		expectCopiesOn(t, s.On(0), tree, "till", 4, three...)
		s.Sim.Kill("n2@sim")
		pass(10 * time.Second)
		expectCopiesOn(t, s.On(0), tree, "till", 4, three[:2]...)
	}, tree)
}

// Each node has capacity for one copy, which goes to the child with the higher priority.
func TestPriorityDecidesWhoGetsCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree := place.Tree("tree", supervisor.OneForOne,
			place.Child(supervisor.Worker("batch", newTill), place.Count(3), place.Capacity(2)),
			place.Child(supervisor.Worker("till", newTill), place.Count(4), place.Capacity(2), place.Priority(1)))
		ctx := startWithCapacity(t, 3, tree)
		expectCopiesOn(t, ctx, tree, "till", 4, three...)
		expectCopiesOn(t, ctx, tree, "batch", 3)
	})
}

// startWithCapacity starts three nodes and returns a context of the first. It does not use servicetest, which cannot
// set cluster.Config.Capacity.
func startWithCapacity(t *testing.T, capacity int, placed place.Placed) context.Context {
	sim := banyantest.Cluster(t, banyantest.Nodes(three...))
	addr := func(name string) string { return net.JoinHostPort(sim.Host(name).IP().String(), "7946") }
	start := func(name string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		c, err := cluster.Start(ctx, sim.Node(name), cluster.Config{
			Secret: "secret", Listen: addr(name), Network: sim.Host(name), Capacity: capacity,
			Discovery: []cluster.Discovery{discover.Static(addr(three[0]), addr(three[1]))},
		})
		if err != nil {
			return err
		}
		d, err := db.Start(ctx, sim.Node(name), db.Options{Expect: []banyan.Atom{"n0@sim", "n1@sim", "n2@sim"}})
		if err != nil {
			return err
		}
		t.Cleanup(func() { must(t, d.Close()) })
		p, err := place.Start(ctx, c, d, placed)
		if err == nil {
			t.Cleanup(p.Close)
		}
		return err
	}
	errs := make([]error, len(three))
	var work sync.WaitGroup
	for i, name := range three {
		work.Go(func() { errs[i] = start(name) })
	}
	work.Wait()
	must(t, errors.Join(errs...))
	pass(5 * time.Second)
	return sim.Node(three[0]).Context(t.Context())
}
