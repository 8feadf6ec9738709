// SPDX-License-Identifier: Apache-2.0

package shop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

type payout struct {
	Wallet string
	Cents  int64
}

// fakeBank pays once for each id.
type fakeBank struct {
	mu   sync.Mutex
	paid map[string]payout
}

func (b *fakeBank) provide() service.Option {
	b.reset()
	return service.Provide(func(context.Context, *service.Service) (Bank, error) {
		return func(_ context.Context, id string, o Order) error {
			p := payout{o.Wallet, o.Cents}
			b.mu.Lock()
			defer b.mu.Unlock()
			b.paid[id] = p
			return nil
		}, nil
	})
}

func (b *fakeBank) reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.paid = map[string]payout{}
}

// expect returns an error unless the payouts, smallest first, are as given.
func (b *fakeBank) expect(want ...payout) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	got := slices.SortedFunc(maps.Values(b.paid), func(p, q payout) int { return int(p.Cents - q.Cents) })
	if !slices.Equal(got, want) {
		return fmt.Errorf("payouts %v, want %v", got, want)
	}
	return nil
}

func TestListAndErase(t *testing.T) {
	bank := &fakeBank{}
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		play(t, c, []exchange{
			{"GET /wallets", "", 200, `[]`},
			{"DELETE /wallets/nobody", "n", 200, `{"cents":0}`},
			{"POST /wallets/bob/deposit?cents=30", "", 200, ""},
			{"POST /wallets/ann/deposit?cents=50", "d", 200, ""},
			{"PUT /events/gala?seats=10&price=30", "", 200, ""},
			{"PUT /events/free?seats=10&price=0", "", 200, ""},
			{"POST /events/gala/seats/1/buy?wallet=bob", "", 200, ""},
			{"GET /wallets/bob", "", 200, `{"cents":0}`},
			{"GET /wallets", "", 200, `["ann","bob"]`},

			{"DELETE /wallets/ann", "e", 200, `{"cents":50}`},
			{"DELETE /wallets/ann", "e", 200, `{"cents":50}`},
			{"DELETE /wallets/ann", "", 200, `{"cents":0}`},
			{"DELETE /wallets/bob", "", 200, `{"cents":0}`},

			// Neither a repeated deposit nor a charge stores the wallet again.
			{"POST /wallets/ann/deposit?cents=50", "d", 200, ""},
			{"POST /events/gala/seats/2/buy?wallet=ann", "", 200, ""},
			{"POST /events/free/seats/2/buy?wallet=ann", "", 200, ""},
			{"GET /events/gala", "", 200, `{"sold":{"1":"bob"},"pending":0}`},
			{"GET /events/free", "", 200, `{"sold":{"2":"ann"},"pending":0}`},
			{"GET /wallets/ann", "", 404, "wallet does not exist"},
			{"GET /wallets", "", 200, `[]`},

			{"POST /wallets/ann/deposit?cents=7", "", 200, `{"cents":7}`},
			{"DELETE /wallets/ann", "e", 200, `{"cents":50}`}, // a late repeat spares the new wallet
			{"GET /wallets", "", 200, `["ann"]`},
		})
		if err := bank.expect(payout{"ann", 50}); err != nil {
			t.Error(err)
		}
	}, append(shop(&fakeMailer{}, time.Minute), bank.provide(), servicetest.FewShards())...)
}

// stallEvent keeps an event busy, so that a payment has to wait.
type stallEvent struct{ For time.Duration }

func (m stallEvent) Cast(*Event, *banyan.Self) error {
	<-time.After(m.For)
	return nil
}

func init() { banyan.RegisterCast[stallEvent]("%event_stall") }

func TestEraseDuringPurchase(t *testing.T) {
	needs.Time(t)
	for _, tc := range []struct {
		name    string
		hold    time.Duration
		sales   string
		payouts []payout
	}{
		{"sold", time.Minute, `{"sold":{"7":"ann"},"pending":0}`, []payout{{"ann", 20}}},
		{"refunded", 200 * time.Millisecond, `{"sold":{},"pending":0}`, []payout{{"ann", 20}, {"ann", 30}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bank := &fakeBank{}
			servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
				play(t, c, []exchange{
					{"PUT /events/gala?seats=10&price=30", "", 200, ""},
					{"POST /wallets/ann/deposit?cents=50", "", 200, ""},
				})
				if err := banyan.Cast(c.On(0), wallets.Of("ann"), stall{2 * time.Second}); err != nil {
					t.Fatal(err)
				}
				play(t, c, []exchange{{"POST /events/gala/seats/7/buy?wallet=ann", "", 200, ""}})
				c.Pass(time.Second)
				if err := banyan.Cast(c.On(0), events.Of("gala"), stallEvent{3 * time.Second}); err != nil {
					t.Fatal(err)
				}
				c.Pass(1500 * time.Millisecond) // the wallet has paid, and the event has not been notified
				play(t, c, []exchange{
					{"DELETE /wallets/ann", "", 200, `{"cents":20}`},
					{"GET /events/gala", "", 200, `{"sold":{},"pending":1}`},
				})
				c.Pass(time.Minute)
				play(t, c, []exchange{{"GET /events/gala", "", 200, tc.sales}, {"GET /wallets", "", 200, `[]`}})
				if err := bank.expect(tc.payouts...); err != nil {
					t.Error(err)
				}
			}, append(shop(&fakeMailer{}, tc.hold), bank.provide(), servicetest.FewShards())...)
		})
	}
}

func TestErasureSurvivesEveryCrash(t *testing.T) {
	needs.Time(t)
	sample(t)
	bank := &fakeBank{}
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		bank.reset()
		send(c, "POST /wallets/ann/deposit?cents=50", "deposit")
		send(c, "DELETE /wallets/ann", "erase")
	}, func(c *servicetest.Cluster) error {
		return errors.Join(bank.expect(payout{"ann", 50}), expect(c, "GET /wallets", "", 200, `[]`))
	}, append(shop(&fakeMailer{}, time.Minute), bank.provide(), servicetest.FewShards())...)
}
