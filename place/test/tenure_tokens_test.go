// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// inheritedStore has been used by an earlier database, up to a token.
type inheritedStore struct {
	mu    sync.Mutex
	floor uint64
}

func (s *inheritedStore) Load(_ context.Context, _ string, token uint64) (*place.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.floor == 0 {
		s.floor = token + 1000
	}
	if token < s.floor {
		return nil, place.ErrStale
	}
	return nil, nil
}

func (*inheritedStore) Save(context.Context, string, uint64, place.State) error { return nil }

type inheritedCart struct{ Items int }

type addInherited struct{}

func (addInherited) Call(c *inheritedCart, _ *banyan.Self) (int, error) {
	c.Items++
	return c.Items, nil
}

func init() { banyan.RegisterCall[addInherited]("%add_inherited") }

func TestStoreOfAnEarlierDatabase(t *testing.T) {
	newCart := func(context.Context, *banyan.Self) (*inheritedCart, error) { return &inheritedCart{}, nil }
	carts := place.Entities("inherited", newCart, place.Saved(&inheritedStore{}), place.Shards(4))
	single := place.Singleton("inherited_one", newCart, place.Saved(&inheritedStore{}))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		_, _ = banyan.Call(c.On(0), carts.Of("ann"), addInherited{}) // the store refuses it
		c.Pass(time.Minute)
		for _, to := range []banyan.Dest[*inheritedCart]{carts.Of("ann"), single} {
			if _, err := banyan.Call(c.On(0), to, addInherited{}); err != nil {
				t.Error(err)
			}
		}
	}, carts, single)
}
