// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"context"
	"hash/maphash"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// LongJobs is in balancing.md.
func LongJobs(node *banyan.Node, workers banyan.Many[*Reader]) *route.Router[*Reader] {
	router := route.New(node, workers, route.LeastLoaded)
	return router
}

// PoolWithBackoff is in balancing.md.
func PoolWithBackoff(newWorker func(context.Context, *banyan.Self) (*Reader, error)) supervisor.Spec {
	var pool = route.Pool("workers", newWorker, 6, route.Backoff(time.Second, 30*time.Second))
	return pool
}

// Key is in wire.md.
type Key struct {
	name string
	hash uint64 `etf:"-"` // UnmarshalText computes it
}

var keySeed = maphash.MakeSeed()

// MarshalText omits the hash.
func (k Key) MarshalText() ([]byte, error) { return []byte(k.name), nil }

// UnmarshalText computes the hash.
func (k *Key) UnmarshalText(text []byte) error {
	k.name, k.hash = string(text), maphash.Bytes(keySeed, text)
	return nil
}
