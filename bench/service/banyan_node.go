// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

var counters = place.Entities("counter", newCounter, place.Transactional(), place.Idle(time.Minute))

// counter is the state of an entity.
type counter struct{ Value int64 }

func newCounter(context.Context, *banyan.Self) (*counter, error) { return &counter{}, nil }

type increment struct{ By int64 }

func (m increment) Call(c *counter, _ *banyan.Self) (int64, error) {
	c.Value += m.By
	return c.Value, nil
}

type transfer struct{ To string }

func (m transfer) Call(c *counter, self *banyan.Self) (int64, error) {
	c.Value++
	return c.Value, place.Post(self, counters.Of(m.To), credit{1})
}

type credit struct{ By int64 }

func (m credit) Cast(c *counter, _ *banyan.Self) error {
	c.Value += m.By
	return nil
}

type read struct{}

func (read) Call(c *counter, _ *banyan.Self) (int64, error) { return c.Value, nil }

// ReadOnly declares that the message does not change the state.
func (read) ReadOnly() bool { return true }

// runBanyanNode is the main function of a node process. args are the flags of package service.
func runBanyanNode(args []string) error {
	banyan.RegisterCall[increment]("increment")
	banyan.RegisterCall[read]("read")
	banyan.RegisterCall[transfer]("transfer")
	banyan.RegisterCast[credit]("credit")

	routes := func(s *service.Service) http.Handler {
		mux := counterRoutes(map[operation]counterFunc{
			opIncrement: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), increment{By: 1})
			},
			opRead: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), read{})
			},
			opOnce: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), increment{By: 1}, place.Once(newIdempotencyKey()))
			},
			opTransfer: func(ctx context.Context, key string) (int64, error) {
				return banyan.Call(ctx, counters.Of(key), transfer{To: receiverKey(rand.IntN(receivers))})
			},
			opSettle: func(ctx context.Context, _ string) (int64, error) {
				for s.Placer.Outbox().Posts > 0 && ctx.Err() == nil {
					time.Sleep(time.Millisecond)
				}
				return 0, ctx.Err()
			},
		})
		mux.HandleFunc("GET /shards", func(w http.ResponseWriter, r *http.Request) {
			service.Answer(w, s.Placer.Entities(r.Context(), 0)[0].Shards, nil)
		})
		addProfileRoutes(mux)
		return mux
	}
	return service.Run(context.Background(), "bench", args, counters, service.HTTP(routes))
}
