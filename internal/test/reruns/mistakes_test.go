// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// warnings counts the warnings that name an entity, by message.
type warnings struct {
	mu     sync.Mutex
	counts map[string]int
}

func (w *warnings) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelWarn }
func (w *warnings) WithAttrs([]slog.Attr) slog.Handler           { return w }
func (w *warnings) WithGroup(string) slog.Handler                { return w }

func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for a := range r.Attrs {
		if a.Key == "name" {
			w.counts[r.Message]++
		}
	}
	return nil
}

func TestSilentMistakesAreLoggedOnce(t *testing.T) {
	log := &warnings{counts: map[string]int{}}
	expect := func(want map[string]int) {
		t.Helper()
		log.mu.Lock()
		defer log.mu.Unlock()
		if !maps.Equal(log.counts, want) {
			t.Errorf("got warnings %v, want %v", log.counts, want)
		}
	}
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		later := time.Now().Add(time.Hour)
		<-goCall(c.On(0), orders.Of("a"), handle(t, "returned", func(_ *Order, self *banyan.Self) error {
			return place.Remind(self, "r", later, Do{})
		}))
		must(t, <-goCall(c.On(0), orders.Of("a"), handle(t, "correct", func(_ *Order, self *banyan.Self) error {
			self.Go(func(ctx context.Context) error { return place.Post(ctx, wallets.Of("ann"), Gift{}) })
			_ = place.Remind(self, "r", later, Do{})
			return place.Remind(self, "r", later, Reminded{})
		})))
		c.Pass(time.Second)
		expect(nil)

		wrong := handle(t, "wrong", func(o *Order, self *banyan.Self) error {
			_ = place.Remind(self, "r", later, Do{})
			o.Done++
			return place.Post(self.Context(), wallets.Of("ann"), Gift{})
		})
		for _, key := range []string{"a", "a", "b"} {
			must(t, <-goCall(c.On(0), orders.Of(key), wrong))
		}
		c.Pass(time.Second)
		expect(map[string]int{"turn completed although Remind failed": 1})
		expectAccount(t, c.On(0), wallets.Of("ann"), "", Account{Cents: 40, TopUps: 4})
	}, orders, wallets, service.With(banyan.WithLogger(slog.New(log))))
}
