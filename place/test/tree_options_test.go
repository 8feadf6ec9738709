// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// expectCopiesOn checks the nodes of the running copies of a child. want is sorted.
func (s *shop) expectCopiesOn(tree *place.Supervisor, child string, copies int, want ...string) {
	s.t.Helper()
	var got []string
	for i := range copies {
		why, err := tree.Explain(s.sim.Node("n1@sim").Context(s.t.Context()), fmt.Sprint(child, "/", i))
		if err != nil {
			s.t.Fatal(err)
		}
		if why.State == "it runs" {
			got = append(got, string(why.Node))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Errorf("%s runs on %v, want %v", child, got, want)
	}
}

func TestApartSurvivesFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree := place.Tree("tree", supervisor.OneForOne,
			place.Child(supervisor.Worker("till", newTill), place.Count(4), place.Apart(route.Node)))
		s := open(t, tree)
		s.expectCopiesOn(tree, "till", 4, three...)
		s.sim.Kill("n3@sim")
		pass(10 * time.Second)
		s.expectCopiesOn(tree, "till", 4, three[:2]...)
	})
}

// Each node has capacity for one copy, which goes to the child with the higher priority.
func TestPriorityDecidesWhoGetsCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tree := place.Tree("tree", supervisor.OneForOne,
			place.Child(supervisor.Worker("batch", newTill), place.Count(3), place.Capacity(2)),
			place.Child(supervisor.Worker("till", newTill), place.Count(4), place.Capacity(2), place.Priority(1)))
		s := (&shop{t: t, names: three, capacity: 3}).open(nil, tree)
		s.expectCopiesOn(tree, "till", 4, three...)
		s.expectCopiesOn(tree, "batch", 3)
	})
}
