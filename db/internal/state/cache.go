// SPDX-License-Identifier: Apache-2.0

package state

import "github.com/cockroachdb/pebble/v2/batchrepr"

// Cache is told of each change of a group's state before any reader can see it, unlike a Watcher.
type Cache interface {
	// Changing announces the writes of the entries up to an index. They must not be kept.
	Changing(group, index uint64, writes batchrepr.Reader)
	// Replacing announces that a group's state is replaced or removed. done is called after that.
	Replacing(group uint64) (done func())
}

// SetCache sets the cache. It must be called before anything is applied.
func (s *Store) SetCache(c Cache) { s.cache = c }

type noCache struct{}

func (noCache) Changing(uint64, uint64, batchrepr.Reader) {}
func (noCache) Replacing(uint64) func()                   { return func() {} }
