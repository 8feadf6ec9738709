// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/etf"
)

type (
	askedStore struct{ Items []string }
	askedAdd   struct{ Item string }
	askedClear struct{}
	askedList  struct{ Items []string }
)

func (m askedAdd) Call(s *askedStore, _ *banyan.Self) (askedList, error) {
	if m.Item == "" {
		return askedList{}, errors.New("no item")
	}
	s.Items = append(s.Items, m.Item)
	return askedList{s.Items}, nil
}

func (askedClear) Cast(s *askedStore, _ *banyan.Self) error {
	s.Items = nil
	return nil
}

func TestAskIsTheSameOnEveryNode(t *testing.T) {
	banyan.RegisterType[askedList]("asked_list")
	banyan.RegisterCall[askedAdd]("asked_add")
	banyan.RegisterCast[askedClear]("asked_clear")
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		if _, err := banyan.SpawnState(sim.Node("a@sim"), &askedStore{}, banyan.Name("store")); err != nil {
			t.Fatal(err)
		}
		to := banyan.At[banyan.Foreign]("store", sim.Node("a@sim").Name())
		results := func(from string) (out []string) {
			ctx := sim.Node(from).Context(t.Context())
			note := func(v any, err error) {
				out = append(out, fmt.Sprintf("%v failed=%t unknown=%t undelivered=%t", v, err != nil,
					errors.Is(err, banyan.ErrNotUnderstood), errors.Is(err, banyan.ErrNotDelivered)))
			}
			note(nil, banyan.Cast(ctx, to, banyan.Tell{Term: etf.Atom("asked_clear")}))
			add := etf.Atom("asked_add")
			for _, term := range (etf.List{etf.Tuple{add, "tea"}, askedAdd{"cup"}, etf.Tuple{add, ""}, etf.Tuple{add, 7}, add}) {
				note(banyan.Call(ctx, to, banyan.Ask[askedList]{Term: term}))
				note(banyan.Call(ctx, to, banyan.Ask[any]{Term: term}))
				note(banyan.Call(ctx, to, banyan.Ask[int]{Term: term}))
			}
			return out
		}
		far, near := results("b@sim"), results("a@sim")
		if want := "{[tea]} failed=false unknown=false undelivered=false"; near[1] != want {
			t.Errorf("got %s, want %s", near[1], want)
		}
		for i := range near {
			if near[i] != far[i] {
				t.Errorf("step %d: on the server's node %s; on another %s", i, near[i], far[i])
			}
		}
	})
}
