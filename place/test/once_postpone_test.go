// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
)

// turnstile postpones messages until it is open, and counts them then.
type turnstile struct {
	statem.Machine[bool]
	n int
}

func (d *turnstile) Snapshot() (int, []byte, error) {
	b := []byte{0, byte(d.n)}
	if d.State() {
		b[0] = 1
	}
	return 1, b, nil
}
func (d *turnstile) Restore(_ int, b []byte) error {
	d.Machine, d.n = statem.In(b[0] == 1), int(b[1])
	return nil
}

type (
	pushTurnstile   struct{}
	askEntry        struct{}
	unlockTurnstile struct{}
	countEntries    struct{}
)

func (pushTurnstile) Cast(d *turnstile, _ *banyan.Self) error {
	if !d.State() {
		return d.Postpone()
	}
	d.n++
	return nil
}
func (askEntry) Call(d *turnstile, _ *banyan.Self) (int, error) {
	if !d.State() {
		return 0, d.Postpone()
	}
	d.n++
	return d.n, nil
}
func (unlockTurnstile) Call(d *turnstile, _ *banyan.Self) (bool, error) {
	d.Next(true)
	return true, nil
}
func (countEntries) Call(d *turnstile, _ *banyan.Self) (int, error) { return d.n, nil }

func init() {
	banyan.RegisterCast[pushTurnstile]("%test_door_knock")
	banyan.RegisterCall[askEntry]("%test_door_ask")
	banyan.RegisterCall[unlockTurnstile]("%test_door_open")
	banyan.RegisterCall[countEntries]("%test_door_count")
}

func TestPostponedMessagesTakeEffectOnce(t *testing.T) {
	k := place.Entities("turnstile", func(context.Context, *banyan.Self) (*turnstile, error) {
		return &turnstile{Machine: statem.In(false)}, nil
	}, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		for _, how := range []string{"cast", "post", "call", "once", "nested"} {
			to := k.Of(how)
			var work sync.WaitGroup
			switch how {
			case "cast":
				must(t, banyan.Cast(c.On(0), to, pushTurnstile{}))
			case "post":
				must(t, place.Post(c.On(0), to, pushTurnstile{}))
			case "nested":
				work.Go(func() {
					if err := turnOf(c.On(0), funds.Of("a"), func(_ *fund, self *banyan.Self) error {
						_, err := banyan.Call(self, to, askEntry{})
						return err
					}); err != nil {
						t.Errorf("%s: %v", how, err)
					}
				})
			default:
				work.Go(func() {
					for _, key := range map[string][]string{"call": {""}, "once": {"k", "k"}}[how] {
						if n, err := banyan.Call(c.On(0), to, askEntry{}, place.Once(key)); n != 1 || err != nil {
							t.Errorf("%s: got %d, %v", how, n, err)
						}
					}
				})
			}
			c.Pass(time.Second)
			_, err := banyan.Call(c.On(0), to, unlockTurnstile{})
			must(t, err)
			c.Pass(30 * time.Second)
			work.Wait()
			if n, err := banyan.Call(c.On(0), to, countEntries{}); n != 1 {
				t.Errorf("%s: %d, %v, %+v", how, n, err, friend.Of[place.Placer]().Outbox(c.Service(0).Placer))
			}
		}
	}, k, funds)
}
