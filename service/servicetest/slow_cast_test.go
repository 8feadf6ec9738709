// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type (
	// sendQuote has a meter cast a price, whose marshaler can stall.
	sendQuote  struct{}
	priceQuote struct{ Price price }
)

func init() {
	banyan.RegisterCall[sendQuote]("%send_quote")
	banyan.RegisterCast[priceQuote]("%price_quote")
}

func (sendQuote) Call(m *meter, self *banyan.Self) (bool, error) {
	m.Ticks++
	return true, banyan.Cast(self, priceLogs.Of("log"), priceQuote{price{m.Ticks}})
}

func (q priceQuote) Cast(l *priceLog, _ *banyan.Self) error {
	l.Cents = append(l.Cents, q.Price.cents)
	return nil
}

// TestSlowCastDelaysNoOtherCommit stalls the marshaler of a cast that has waited for its commit.
func TestSlowCastDelaysNoOtherCommit(t *testing.T) {
	defer stallIn.Store("")
	senders := place.Entities("sender", newMeter, place.Transactional(), place.Shards(1))
	servicetest.RunService(t, 2, func(c *servicetest.Cluster) {
		c.Move(senders, "slow", 0)
		c.Move(priceLogs, "log", 1)
		stallIn.Store("MarshalText")
		sent := make(chan error, 1)
		go func() {
			_, err := banyan.Call(c.On(0), senders.Of("slow"), sendQuote{}, banyan.Timeout(time.Minute))
			sent <- err
		}()
		for range 20 {
			c.Pass(500 * time.Millisecond)
			_, err := banyan.Call(c.On(0), senders.Of("other"), tickMeter{}, banyan.Timeout(100*time.Millisecond))
			if err != nil {
				t.Error(err)
				break
			}
		}
		stallIn.Store("")
		if err := <-sent; err != nil {
			t.Error(err)
		}
		c.Pass(10 * time.Second)
		if got, err := banyan.Call(c.On(0), priceLogs.Of("log"), recorded{}); len(got) != 1 {
			t.Errorf("received %v, %v, want one cast", got, err)
		}
	}, senders, priceLogs)
}
