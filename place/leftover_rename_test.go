// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"log/slog"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/leftover"
)

// The rule for renames exempts the types of this package, but not those without a name.
type (
	refundAmounts = struct{ Order, Cents int }
	refundCoupon  = struct {
		Voucher string `etf:",omitempty"`
	}
	refundDesk struct{}
	refundCast struct {
		Amounts refundAmounts
		Coupon  refundCoupon
	}
	oldRefundCast struct {
		Coupon struct {
			Code string `etf:",omitempty"`
		}
	}
)

func (refundCast) Cast(*refundDesk, *banyan.Self) error { return nil }

func init() {
	banyan.RegisterCast[refundCast]("%leftover_refund")
	banyan.RegisterType[oldRefundCast]("#{}")
}

func TestForwardedCastWithRenamedFieldIsRefused(t *testing.T) {
	node, err := banyan.Start("a@sim", banyan.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}
	defer node.Stop(context.Background())
	type fields = map[etf.Atom]any
	var optional oldRefundCast
	optional.Coupon.Code = "a"
	for _, c := range []struct {
		name string
		cast any // a pointer to what the previous holder's build has
		ok   bool
	}{
		{"same", &refundCast{Amounts: refundAmounts{1, 5}}, true},
		{"renamed", new(etf.Map{{Key: etf.Atom("amounts"), Value: fields{"order": 1, "amount": 5}}}), false},
		{"renamed with omitempty", &optional, false},
	} {
		n := leftNote{Name: "%leftover_refund", Fields: 2}
		if err := n.encode(c.cast); err != nil {
			t.Fatal(err)
		}
		l, ok := (&Placer{node: node}).readNote("refunds", n, leftover.New[*refundDesk])
		if ok != c.ok || ok && l.Note.(*refundCast).Amounts.Cents != 5 {
			t.Errorf("%s: got %+v, %v", c.name, l.Note, ok)
		}
	}
}
