// SPDX-License-Identifier: Apache-2.0

package readmostly

import (
	"maps"
	"sync"
	"sync/atomic"
)

// Map may be used by any goroutine. The zero Map is empty.
type Map[K comparable, V any] struct {
	published atomic.Pointer[map[K]V] // entries, which nobody changes then; nil: readers take mu

	mu      sync.Mutex
	entries map[K]V
	reads   int // since the last write
}

// Load gives the value of a key.
func (m *Map[K, V]) Load(key K) (v V, ok bool) {
	if p := m.published.Load(); p != nil {
		v, ok = (*p)[key]
		return v, ok
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads++
	if m.reads > len(m.entries) { // these reads pay for the copy that the next write makes
		m.published.Store(new(m.entries))
	}
	v, ok = m.entries[key]
	return v, ok
}

// Store sets the value of a key.
func (m *Map[K, V]) Store(key K, v V) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.published.Swap(nil) != nil {
		m.entries = maps.Clone(m.entries)
	}
	if m.entries == nil {
		m.entries = map[K]V{}
	}
	m.entries[key], m.reads = v, 0
}
