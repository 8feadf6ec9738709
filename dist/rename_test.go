// SPDX-License-Identifier: Apache-2.0

package dist_test

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/protocol"
)

// The new build has renamed Amount, in a call, a cast and a reply.
type (
	oldPay  struct{ Order, Amount int }
	newPay  struct{ Order, Cents int }
	oldPaid struct{ Order, Amount int }
	newPaid struct{ Order, Cents int }
	oldVoid struct{ Order, Amount int }
	newVoid struct{ Order, Cents int }
)

func (m oldPay) Call(*oldCart, *banyan.Self) (oldPaid, error) { return oldPaid{Amount: m.Order}, nil }
func (m newPay) Call(*newCart, *banyan.Self) (newPaid, error) { return newPaid{Cents: m.Order}, nil }

func (oldVoid) Cast(c *oldCart, _ *banyan.Self) error { c.cleared = true; return nil }
func (newVoid) Cast(c *newCart, _ *banyan.Self) error { c.cleared = true; return nil }

func init() {
	banyan.RegisterCall[oldPay]("%evolve_pay")
	banyan.RegisterCall[newPay]("%evolve_pay")
	banyan.RegisterCast[oldVoid]("%evolve_void")
	banyan.RegisterCast[newVoid]("%evolve_void")
}

func TestRenamedFieldIsRefused(t *testing.T) {
	twoBuilds(t, func(t *testing.T, oldNode, newNode *banyan.Node) {
		ctx, toNew := oldNode.Context(t.Context()), banyan.At[*oldCart]("cart", "new@sim")
		_, err := banyan.Call(ctx, toNew, oldPay{Amount: 5})
		if !errors.Is(err, banyan.ErrNotUnderstood) || !strings.Contains(err.Error(), "amount and lacks cents") {
			t.Errorf("old to new: %v", err)
		}
		_, err = banyan.Call(newNode.Context(t.Context()), banyan.At[*newCart]("cart", "old@sim"), newPay{Cents: 5})
		if !errors.Is(err, banyan.ErrNotUnderstood) {
			t.Errorf("new to old: %v", err)
		}
		if _, err := banyan.Call(ctx, toNew, oldPay{Order: 5}); !errors.Is(err, banyan.ErrReplyLost) {
			t.Errorf("reply: %v", err)
		}
		if _, err := banyan.Call(ctx, toNew, oldPay{}); err != nil {
			t.Errorf("a zero field loses nothing: %v", err)
		}
		if err := banyan.Cast(ctx, toNew, oldVoid{Amount: 5}); err != nil {
			t.Fatal(err)
		}
		if got, err := banyan.Call(ctx, toNew, oldAdd{}); got.Cleared || err != nil {
			t.Errorf("the cast was handled with a zero field: %v, %v", got, err)
		}
	})
}

type renamedPing struct{ Order, Cents int }

func init() { banyan.RegisterType[renamedPing]("%evolve_ping") }

func TestPlainMessageWithRenamedFieldIsRefused(t *testing.T) {
	twoBuilds(t, func(t *testing.T, oldNode, newNode *banyan.Node) {
		protocol.Pretend(oldNode, protocol.Oldest) // so that it does not mark its map as a term
		ctx, p := oldNode.Context(t.Context()), banyantest.NewProbe(t, newNode)
		for _, field := range []etf.Atom{"amount", "cents"} {
			ping := etf.Map{ // as another build writes it
				{Key: etf.Atom("__struct__"), Value: etf.Atom("evolve_ping")}, {Key: etf.Atom("order"), Value: 1}, {Key: field, Value: 5},
			}
			if err := banyan.Send(ctx, p.PID(), ping); err != nil {
				t.Fatal(err)
			}
		}
		if got := banyantest.Expect[any](p, time.Second); got != any(renamedPing{1, 5}) {
			t.Errorf("got %v, want only the second message", got)
		}
	})
}

func TestWhatLooksRenamed(t *testing.T) {
	type address struct{ Street string }
	type order struct {
		ID      int
		Note    string
		Due     time.Time
		Lines   []int
		Address address
		Coupon  string `etf:",omitempty"`
	}
	banyan.RegisterType[order]("#{}")
	whole := map[etf.Atom]any{"id": 1, "note": "a", "due": time.Unix(5, 0), "lines": []int{1},
		"address": map[etf.Atom]any{"street": "a"}}
	for _, c := range []struct {
		name             string
		missing, unknown etf.Atom
		value            any
		refused          bool
	}{
		{"added", "note", "", nil, false},
		{"removed", "", "remark", "a", false},
		{"another type", "note", "urgent", true, false},
		{"zero", "note", "remark", "", false},
		{"added next to an omitted field", "", "voucher", "a", false},
		{"renamed", "note", "remark", "a", true},
		{"renamed time", "due", "until", time.Unix(5, 0), true},
		{"renamed struct", "address", "place", map[etf.Atom]any{"street": "a"}, true},
		{"similar name", "note", "notes", 7, true},
		{"another number", "id", "number", 1.5, true},
		{"map to list", "lines", "items", map[int]int{1: 1}, true},
		{"moved into a struct", "address", "street", "a", true},
		{"moved out of a struct", "note", "details", map[etf.Atom]any{"note": "a"}, true},
	} {
		sent := maps.Clone(whole)
		delete(sent, c.missing)
		if c.unknown != "" {
			sent[c.unknown] = c.value
		}
		data, err := etf.Marshal(sent)
		if err != nil {
			t.Fatal(err)
		}
		if err := friend.Of[etf.Encoder]().UnmarshalExact(data, nil, new(order), nil); (err != nil) != c.refused {
			t.Errorf("%s: %v", c.name, err)
		}
		if err := etf.Unmarshal(data, new(order)); err != nil {
			t.Errorf("%s, from Erlang: %v", c.name, err)
		}
	}
}
