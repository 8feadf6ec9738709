// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// Savings is the state of an entity.
type Savings struct{ Cents int }

// Deposit adds money, and returns the balance.
type Deposit struct{ Cents int }

func (m Deposit) Call(s *Savings, _ *banyan.Self) (int, error) {
	s.Cents += m.Cents
	return s.Cents, nil
}

func init() { banyan.RegisterCall[Deposit]("%savings_deposit") }

var savings = place.Entities("savings", func(context.Context, *banyan.Self) (*Savings, error) {
	return &Savings{}, nil
})

// testDepositAppliesOnce checks that a client can retry a deposit after any crash.
// Without place.Once it fails: if the caller crashes after the commit, the retry doubles the deposit.
func testDepositAppliesOnce(t *testing.T) {
	scenario := func(c *servicetest.Cluster) {
		node := c.Where(savings, "ann") // call from the node that will crash
		for range 10 {
			_, err := banyan.Call(c.On(node), savings.Of("ann"), Deposit{Cents: 100}, place.Once("deposit-1"))
			if err == nil {
				return
			}
			c.Pass(time.Second) // virtual time
		}
	}
	check := func(c *servicetest.Cluster) error {
		s, found, err := savings.Peek(c.On(0), "ann")
		if err != nil {
			return err
		}
		if !found || s.Cents != 100 {
			return fmt.Errorf("got %+v, want 100 cents", s)
		}
		return nil
	}
	servicetest.EveryCrash(t, scenario, check, savings, servicetest.FewShards())
}

func ExampleEveryCrash() {
	// An example has no *testing.T. In your package, name the function TestDepositAppliesOnce, and go test runs it.
	_ = testDepositAppliesOnce
}
