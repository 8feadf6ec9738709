// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// lossyValues has values that a term without hints does not represent.
type lossyValues struct {
	JSON     map[string]any
	Tags     []string
	Optional []int `etf:",omitempty"`
	At, Zero time.Time
}

func newLossyValues() lossyValues {
	return lossyValues{JSON: map[string]any{"a": []any{"b", true, nil, 1.0}}, Tags: []string{}, Optional: []int{},
		At: time.Unix(5, 6).In(time.FixedZone("X", 3600))}
}

// record notes 1 if v has arrived unchanged, and 0 otherwise.
func (v lossyValues) record(c *cart) error {
	n := 0
	if reflect.DeepEqual(v, newLossyValues()) {
		n = 1
	}
	c.Notes = append(c.Notes, n)
	return nil
}

type (
	lossyTuple  struct{ V lossyValues }
	lossyStruct struct{ V lossyValues }
)

func (m lossyTuple) Cast(c *cart, _ *banyan.Self) error  { return m.V.record(c) }
func (m lossyStruct) Cast(c *cart, _ *banyan.Self) error { return m.V.record(c) }

func init() {
	banyan.RegisterCast[lossyTuple]("lossy_tuple")
	banyan.RegisterCast[lossyStruct]("%lossy_struct")
}

// TestForwardedCastsAreExact sends casts that are queued when their entity moves, and casts that arrive afterwards.
func TestForwardedCastsAreExact(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	carts := place.Entities("cart", newCart, place.Saved(newCabinet()), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		to := other(s.add("n0@sim", carts, "a", 1).Where)
		ctx := s.ctx(string(to))
		ref, err := carts.Of("a").Resolve(ctx)
		must(err)
		cast := func() {
			must(banyan.Cast(ctx, ref, lossyTuple{newLossyValues()}))
			must(banyan.Cast(ctx, ref, lossyStruct{newLossyValues()}))
		}
		must(banyan.Cast(ctx, ref, note{N: 7, Pause: 500 * time.Millisecond}))
		cast()
		must(carts.Move(ctx, 0, to))
		pass(time.Second)
		cast()
		pass(time.Second)
		if got := s.notes("n0@sim", carts, "a"); got != "[7 1 1 1 1]" {
			t.Errorf("got %s, want [7 1 1 1 1]", got)
		}
	}, carts)
}
