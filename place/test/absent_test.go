// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type countGreetings struct{}

func init() { banyan.RegisterCall[countGreetings]("%subscriber_count") }

func (countGreetings) ReadOnly() bool { return true }

func (countGreetings) Call(s *subscriber, _ *banyan.Self) (int, error) { return s.Greetings, nil }

// TestAwakeEntityStaysDeleted starts the process of a deleted entity with messages that store nothing.
func TestAwakeEntityStaysDeleted(t *testing.T) {
	for name, mode := range map[string]place.Option{"Transactional": place.Transactional(), "Saved": place.Saved()} {
		subscribers := place.Entities("subscriber", zeroState[subscriber], mode, place.Shards(1))
		servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			ann := subscribers.Of("ann")
			_, err := banyan.Call(ctx, ann, echoCall{})
			must(t, errors.Join(err, subscribers.Delete(ctx, "ann")))
			err = turnOf(ctx, ann, func(*subscriber, *banyan.Self) error { return errDeclined })
			if !errors.Is(err, errDeclined) {
				t.Fatalf("%s: got %v, want %v", name, err, errDeclined)
			}
			_, err = banyan.Call(ctx, ann, countGreetings{})
			must(t, err)
			if _, err := banyan.Call(ctx, ann, greetCall{}); !errors.Is(err, place.ErrNoEntity) {
				t.Errorf("%s: got %v, want %v", name, err, place.ErrNoEntity)
			}
			if _, found, err := subscribers.Peek(ctx, "ann"); found || err != nil {
				t.Errorf("%s: the entity is stored: %v, %v", name, found, err)
			}
		}, subscribers)
	}
}
