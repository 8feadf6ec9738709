// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

type weighable interface{ addWeight(grams int) (total int) }

type weighedCrate struct{ grams int }

func (c *weighedCrate) addWeight(grams int) int {
	c.grams += grams
	return c.grams
}

type weightless struct{}

type readWeight struct{}

func (readWeight) Call(w weighable, _ *banyan.Self) (int, error) { return w.addWeight(0), nil }

type addWeight struct{ Grams int }

func (m addWeight) Cast(w weighable, _ *banyan.Self) error {
	w.addWeight(m.Grams)
	return nil
}

func init() {
	banyan.RegisterCall[readWeight]("read_weight")
	banyan.RegisterCast[addWeight]("%add_weight")
}

func TestMessagesForAnInterfaceReachItsServersOnAnyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		b := c.Node("b@sim")
		c.Connect()
		newCrate := func(context.Context, *banyan.Self) (*weighedCrate, error) { return &weighedCrate{}, nil }
		newOther := func(context.Context, *banyan.Self) (*weightless, error) { return &weightless{}, nil }
		_, err1 := banyan.Spawn(b, newCrate, banyan.Name("crate"))
		_, err2 := banyan.Spawn(b, newOther, banyan.Name("other"))
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		for i, from := range []*banyan.Node{b, c.Node("a@sim")} {
			ctx, crate := from.Context(t.Context()), banyan.At[weighable]("crate", "b@sim")
			if err := banyan.Cast(ctx, crate, addWeight{100}); err != nil {
				t.Fatal(err)
			}
			if got, err := banyan.Call(ctx, crate, readWeight{}); err != nil || got != 100*(i+1) {
				t.Errorf("from %s: %d, %v", from.Name(), got, err)
			}
			_, err := banyan.Call(ctx, banyan.At[weighable]("other", "b@sim"), readWeight{})
			if !errors.Is(err, banyan.ErrNotUnderstood) {
				t.Errorf("from %s, to a server of another type: %v", from.Name(), err)
			}
		}
	})
}
