// SPDX-License-Identifier: Apache-2.0

package dist_test

import (
	"errors"
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/etf"
)

// Two builds of one server. The new one has added a field to each message, to a nested struct and to the reply, and has
// renamed every Go type.
type (
	oldCart    struct{ cleared bool }
	oldLine    struct{ SKU string }
	oldAdd     struct{ Lines []oldLine }
	oldClear   struct{}
	oldReceipt struct {
		Lines   []oldLine
		Cleared bool
	}

	newCart struct{ cleared bool }
	newLine struct {
		Count int
		SKU   string
	}
	newAdd struct {
		Coupon string
		Lines  []newLine
	}
	newClear   struct{ Reason string }
	newReceipt struct {
		Coupon  string
		Lines   []newLine
		Cleared bool
	}

	// tupleAdd is the named tuple that newAdd replaces. The new build still serves it.
	tupleAdd struct{ SKU string }
)

func (m oldAdd) Call(c *oldCart, _ *banyan.Self) (oldReceipt, error) {
	return oldReceipt{m.Lines, c.cleared}, nil
}

func (m newAdd) Call(c *newCart, _ *banyan.Self) (newReceipt, error) {
	return newReceipt{m.Coupon, m.Lines, c.cleared}, nil
}

func (m tupleAdd) Call(c *newCart, self *banyan.Self) (int, error) {
	r, err := newAdd{Lines: []newLine{{1, m.SKU}}}.Call(c, self)
	return len(r.Lines), err
}

func (oldClear) Cast(c *oldCart, _ *banyan.Self) error { c.cleared = true; return nil }
func (newClear) Cast(c *newCart, _ *banyan.Self) error { c.cleared = true; return nil }

func init() {
	banyan.RegisterCall[oldAdd]("%evolve_add")
	banyan.RegisterCast[oldClear]("%evolve_clear")
	banyan.RegisterCall[newAdd]("%evolve_add")
	banyan.RegisterCast[newClear]("%evolve_clear")
	banyan.RegisterCall[tupleAdd]("evolve_add")
}

// twoBuilds runs f with a node that has each build's server under the name "cart".
func twoBuilds(t *testing.T, f func(t *testing.T, oldNode, newNode *banyan.Node)) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("old@sim", "new@sim"))
		oldNode, newNode := sim.Node("old@sim"), sim.Node("new@sim")
		_, oldErr := banyan.SpawnState(oldNode, &oldCart{}, banyan.Name("cart"))
		_, newErr := banyan.SpawnState(newNode, &newCart{}, banyan.Name("cart"))
		if err := errors.Join(oldErr, newErr); err != nil {
			t.Fatal(err)
		}
		f(t, oldNode, newNode)
	})
}

func TestMessagesAndRepliesGainFields(t *testing.T) {
	twoBuilds(t, func(t *testing.T, oldNode, newNode *banyan.Node) {
		ctx, toNew := oldNode.Context(t.Context()), banyan.At[*oldCart]("cart", "new@sim")
		if err := banyan.Cast(ctx, toNew, oldClear{}); err != nil {
			t.Fatal(err)
		}
		gotOld, err := banyan.Call(ctx, toNew, oldAdd{[]oldLine{{"tea"}}})
		if want := (oldReceipt{[]oldLine{{"tea"}}, true}); err != nil || !reflect.DeepEqual(gotOld, want) {
			t.Errorf("old to new: got %+v, %v; want %+v", gotOld, err, want)
		}

		ctx, toOld := newNode.Context(t.Context()), banyan.At[*newCart]("cart", "old@sim")
		if err := banyan.Cast(ctx, toOld, newClear{"paid"}); err != nil {
			t.Fatal(err)
		}
		gotNew, err := banyan.Call(ctx, toOld, newAdd{"free", []newLine{{2, "tea"}}})
		if want := (newReceipt{"", []newLine{{0, "tea"}}, true}); err != nil || !reflect.DeepEqual(gotNew, want) {
			t.Errorf("new to old: got %+v, %v; want %+v", gotNew, err, want)
		}
	})
}

func TestTupleAndMapOfOneNameCoexist(t *testing.T) {
	twoBuilds(t, func(t *testing.T, oldNode, _ *banyan.Node) {
		ctx := oldNode.Context(t.Context())
		tuple := banyan.Ask[int]{Term: etf.Tuple{etf.Atom("evolve_add"), "tea"}}
		if n, err := banyan.Call(ctx, banyan.At[banyan.Foreign]("cart", "new@sim"), tuple); n != 1 || err != nil {
			t.Errorf("tuple: got %d, %v; want 1", n, err)
		}
		if _, err := banyan.Call(ctx, banyan.At[*newCart]("cart", "new@sim"), newAdd{}); err != nil {
			t.Errorf("map: %v", err)
		}
	})
}

func TestSharedNameIsNotResolvedInAny(t *testing.T) {
	var got any
	data, err := etf.Marshal(newClear{})
	err = errors.Join(err, etf.Unmarshal(data, &got))
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := got.(etf.Map); !ok {
		t.Errorf("got a %T, want an etf.Map", got)
	}
}
