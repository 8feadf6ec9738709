// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// HotCounters is the number of counters that clients share.
const HotCounters = 200

// Counters increments counters, the cheapest durable write. Its audit compares each with the requests for it.
type Counters struct{ sent [HotCounters]atomic.Int64 }

func (*Counters) Setup(context.Context, *harness.Cluster) (soak.Setup, error) {
	pace := soak.Pace{Clients: 32, Pause: 20 * time.Millisecond}
	return served("counters", soak.Setup{Kinds: map[string]int{"counter": 64}, Pace: pace, Seamless: true}), nil
}

func (w *Counters) Operate(ctx context.Context, c *soak.Client) error {
	_, err := w.increment(ctx, c, rand.N(HotCounters))
	return err
}

func (w *Counters) increment(ctx context.Context, c *soak.Client, i int) (int64, error) {
	key := fmt.Sprint(w.sent[i].Add(1)) // each request is retried until it succeeds
	return soak.Decode[int64](c.Do(ctx, fmt.Sprint("POST /counters/hot", i), key))
}

func (w *Counters) Audit(ctx context.Context, c *soak.Client) error {
	for i := range HotCounters {
		got, err := w.increment(ctx, c, i)
		if want := w.sent[i].Load(); err != nil || got != want {
			return errors.Join(err, fmt.Errorf("counter %d is %d, want %d", i, got, want))
		}
	}
	return nil
}

type (
	counter   struct{ Value int }
	increment struct{}
)

func (increment) Call(c *counter, _ *banyan.Self) (int, error) {
	c.Value++
	return c.Value, nil
}

func init() { banyan.RegisterCall[increment]("%increment") }

// CounterKind and CounterRoutes are the program, which package pressure extends.
var CounterKind = place.Entities("counter", zero[counter], place.Transactional())

func CounterRoutes(*service.Service) http.Handler {
	return service.Handle(func(r *http.Request) (int, error) {
		key := strings.TrimPrefix(r.URL.Path, "/counters/")
		return banyan.Call(r.Context(), CounterKind.Of(key), increment{}, service.Once(r))
	})
}
