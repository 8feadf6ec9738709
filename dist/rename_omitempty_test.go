// SPDX-License-Identifier: Apache-2.0

package dist_test

import (
	"errors"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/protocol"
)

// The new build has renamed Coupon, and added Gift next to the optional Note.
type (
	oldOffer struct {
		Coupon string `etf:",omitempty"`
		Note   string `etf:",omitempty"`
	}
	newOffer struct {
		Voucher string `etf:",omitempty"`
		Note    string `etf:",omitempty"`
	}
	oldWrap struct {
		Note string `etf:",omitempty"`
	}
	newWrap struct {
		Note string `etf:",omitempty"`
		Gift string `etf:",omitempty"`
	}
	oldOffers struct {
		Offers []oldOffer
		Wraps  []oldWrap
	}
	newOffers struct {
		Offers []newOffer
		Wraps  []newWrap
	}
)

func (oldOffers) Call(*oldCart, *banyan.Self) (bool, error) { return true, nil }
func (newOffers) Call(*newCart, *banyan.Self) (bool, error) { return true, nil }

func init() {
	banyan.RegisterCall[oldOffers]("%evolve_offers")
	banyan.RegisterCall[newOffers]("%evolve_offers")
}

func TestRenamedOptionalFieldIsRefused(t *testing.T) {
	for _, version := range []int{protocol.Oldest, protocol.Version} {
		twoBuilds(t, func(t *testing.T, oldNode, newNode *banyan.Node) {
			protocol.Pretend(oldNode, version)
			ctx, toOld := newNode.Context(t.Context()), banyan.At[*newCart]("cart", "old@sim")
			_, err := banyan.Call(ctx, toOld, newOffers{Offers: []newOffer{{Note: "a"}, {Voucher: "b"}}})
			if !errors.Is(err, banyan.ErrNotUnderstood) {
				t.Errorf("new to old: %v", err)
			}
			_, err = banyan.Call(oldNode.Context(t.Context()), banyan.At[*oldCart]("cart", "new@sim"), oldOffers{Offers: []oldOffer{{Coupon: "a"}}})
			if !errors.Is(err, banyan.ErrNotUnderstood) {
				t.Errorf("old to new: %v", err)
			}
			if _, err := banyan.Call(ctx, toOld, newOffers{Offers: []newOffer{{Note: "a"}}, Wraps: []newWrap{{}, {Gift: "b"}}}); err != nil {
				t.Errorf("a field that was added next to an empty one: %v", err)
			}
		})
	}
}
