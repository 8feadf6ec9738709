// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The builds open a wallet with different amounts, so the balance shows which of them made the first commit.
func TestEveryDeploy(t *testing.T) {
	needs.Time(t)
	build := func(cents int) *place.Kind[*wallet] {
		return place.Entities("small", func(context.Context, *banyan.Self) (*wallet, error) {
			return &wallet{Cents: cents, Seen: map[string]bool{}}, nil
		}, place.Transactional(), place.Shards(2))
	}
	current, next := build(100), build(200)
	var starts atomic.Int64
	var balances []int
	servicetest.EveryDeploy(t, func(c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(0), current.Of("ann"), adjust{"deposit", 1})
		if c.Deployed() {
			_, err = banyan.Call(c.On(0), next.Of("ann"), adjust{"deposit", 1})
		}
		if err != nil {
			t.Error(err)
		}
	}, func(c *servicetest.Cluster) error {
		cents, err := banyan.Call(c.On(0), next.Of("ann"), balance{})
		balances = append(balances, cents)
		return err
	}, []any{current}, []any{next, countStarts(&starts)})
	if want := "[101 201 101 101]"; fmt.Sprint(balances) != want || starts.Load() != 4*3 {
		t.Errorf("got balances %v and %d starts of the next build, want %s and 12", balances, starts.Load(), want)
	}
}

func TestEveryDeployReportsRefusedBuild(t *testing.T) {
	needs.Time(t)
	if inChild() {
		servicetest.EveryDeploy(t, func(c *servicetest.Cluster) {
			for {
				if _, err := banyan.Call(c.On(0), leases.Of("ann"), signLease{leasesBegin}); err == nil {
					return
				}
			}
		}, nil, []any{leases, leaseLetters}, []any{leasesOf[struct{ Rent []string }]()})
		return
	}
	wantText(t, runChild(t), "start the next build", "Rent")
	wantText(t, runChild(t, "BANYAN_CRASH=#1"), "start the next build", "<- DEPLOY")
}
