// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type (
	shelf  struct{ Items int }
	report struct{ Pages int }
	stock  struct{ Items int }
)

func (m stock) Call(s *shelf, _ *banyan.Self) (int, error) {
	s.Items += m.Items
	return s.Items, nil
}

func init() { banyan.RegisterCall[stock]("%reruns_stock") }

func blank[S any](context.Context, *banyan.Self) (*S, error) { return new(S), nil }

func kindOf[S any](name string, opts ...place.Option) *place.Kind[*S] {
	return place.Entities(name, blank[S], append(opts, place.Transactional(), place.Shards(2))...)
}

func expectStock(t *testing.T, ctx context.Context, to banyan.Dest[*shelf], add, want int) {
	t.Helper()
	if got, err := banyan.Call(ctx, to, stock{add}); got != want || err != nil {
		t.Errorf("%v: got %d, %v; want %d", to, got, err, want)
	}
}

func expectRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want an error with %s", err, want)
	}
}

func expectProblems(t *testing.T, c *servicetest.Cluster, placed []place.Placed, want ...string) {
	t.Helper()
	var got []string
	_, err := friend.Of[place.Placer]().CheckStates(c.On(0), c.Service(0).DB, placed, func(f placehook.Finding) {
		if !f.Warning {
			got = append(got, f.Name)
		}
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("-check-state reports %q, %v; want %q", got, err, want)
	}
}

func TestRenamedKindIsRefused(t *testing.T) {
	shelves, racks := kindOf[shelf]("shelf"), kindOf[shelf]("rack")
	depot := place.Singleton("depot", blank[shelf], place.Transactional())
	store := place.Singleton("store", blank[shelf], place.Transactional())
	empty, canary := kindOf[report]("empty"), kindOf[shelf]("canary")
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		expectStock(t, c.On(0), shelves.Of("a"), 100, 100)
		expectStock(t, c.On(0), depot, 7, 7)
		expectProblems(t, c, []place.Placed{racks, store}, "shelf", "depot")
		expectProblems(t, c, []place.Placed{racks, store, place.Retire("shelf"), place.Retire("depot")})
		expectProblems(t, c, []place.Placed{empty})

		for range 2 { // a refused build leaves no trace
			expectRefusal(t, c.Update(2, racks, depot), `place.Retire("shelf")`)
			expectRefusal(t, c.Update(2, shelves, store), `place.Retire("depot")`)
		}
		expectRefusal(t, c.Update(2, shelves, depot, place.Retire("shelf")), "both declared and retired")

		must(t, c.Update(2, shelves, depot, canary)) // it lacks a kind without states
		expectStock(t, c.On(2), canary.Of("a"), 1, 1)
		must(t, c.Update(2, shelves, depot, empty))                      // a rollback
		must(t, c.Update(1, shelves, depot, kindOf[shelf]("elsewhere"))) // it has never had the canary's kind

		must(t, c.Update(0, racks, store, place.Bundle(place.Retire("shelf"), place.Retire("depot"))))
		must(t, c.Update(0, shelves, depot))
		expectStock(t, c.On(0), shelves.Of("a"), 0, 100)
		expectStock(t, c.On(0), depot, 0, 7)
	}, shelves, depot, empty)
}

func TestWorkerMayLackKinds(t *testing.T) {
	shelves := kindOf[shelf]("shelf")
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		expectStock(t, c.On(0), shelves.Of("a"), 1, 1)
		worker := c.AddWithRoles("worker")
		expectRefusal(t, c.Update(worker, kindOf[shelf]("rack")), `place.Retire("shelf")`)
		must(t, c.Update(worker, kindOf[report]("report")))
	}, shelves)
}
