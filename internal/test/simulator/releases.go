// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// A release may change the function of an index, or replace a kind with another one. The nodes must start, queries must
// follow the new function, and a rollback must find the states of the retired kind.

const (
	voucherKind = "voucher"
	couponKind  = "coupon" // it replaces the vouchers in a build that is Retired
	voucherKey  = "v"

	// sumOffset is what a build that is Reindexed adds to each sum.
	sumOffset = 1000
)

type (
	voucher      struct{ Issued bool }
	issueVoucher struct{}
)

func init() { banyan.RegisterCall[issueVoucher]("%issue_voucher") }

func (issueVoucher) Call(v *voucher, _ *banyan.Self) (bool, error) {
	v.Issued = true
	return true, nil
}

// addReleases changes some of the builds that are deployed.
func (g *generator) addReleases() {
	for _, step := range g.scenario.Steps {
		if a := step.Action; a != nil && a.Do == deployCommand {
			a.Build.Retired = g.oneIn(3)
			a.Build.Reindexed = g.oneIn(2)
		}
	}
}

// sumIndex returns the index of the sums. The changed function has another result for every state, so that no sample
// can miss the change.
func sumIndex[F fields[F]](b *build) *place.KeyIndex[int] {
	if b.Reindexed {
		return place.Index("sum", func(s *Rich[F]) (int, bool) { return s.Sum + sumOffset, true })
	}
	return place.Index("sum", func(s *Rich[F]) (int, bool) { return s.Sum, s.Sum > 0 })
}

// sumOf returns the sum for a value of the index.
func (b Build) sumOf(value int) int {
	if b.Reindexed {
		return value - sumOffset
	}
	return value
}

func (b *build) declareVouchers() {
	newVoucher := func(context.Context, *banyan.Self) (*voucher, error) { return &voucher{}, nil }
	if b.Retired {
		b.placed = append(b.placed, place.Entities(couponKind, newVoucher, place.Shards(1)), place.Retire(voucherKind))
		return
	}
	b.vouchers = place.Entities(voucherKind, newVoucher, place.Shards(1))
	b.placed = append(b.placed, b.vouchers)
}

// issueVoucher stores a state before the first step.
func (w *world) issueVoucher() error {
	return w.retrying(func(o operator) error {
		return errorOf(banyan.Call(o.ctx, o.node.build.vouchers.Of(voucherKey), issueVoucher{}))
	})
}

// checkVoucher is called after completeBuilds has brought the kind back.
func (w *world) checkVoucher() []Violation {
	err := w.retrying(func(o operator) error {
		v, found, err := o.node.build.vouchers.Peek(o.ctx, voucherKey)
		if err == nil && (!found || !v.Issued) {
			return fmt.Errorf("the state of %s is gone", voucherKey)
		}
		return err
	})
	if err != nil {
		return []Violation{violation(stateVanished, []string{voucherKind}, "after its retirement: %v", err)}
	}
	return nil
}
