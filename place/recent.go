// SPDX-License-Identifier: Apache-2.0

package place

import "sync"

// recentMap remembers its latest entries, in two generations. It is safe for concurrent use.
type recentMap[K comparable, V any] struct {
	mu         sync.Mutex // a leaf
	young, old map[K]V
}

// put drops the old generation if the young one has limit entries.
func (m *recentMap[K, V]) put(key K, value V, limit int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.young == nil || len(m.young) >= limit {
		m.young, m.old = map[K]V{}, m.young
	}
	m.young[key] = value
}

func (m *recentMap[K, V]) get(key K) (value V, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.find(key)
}

// take is get, and removes the entry.
func (m *recentMap[K, V]) take(key K) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	value, _ := m.find(key)
	delete(m.young, key)
	delete(m.old, key)
	return value
}

func (m *recentMap[K, V]) find(key K) (value V, ok bool) {
	value, ok = m.young[key]
	if !ok {
		value, ok = m.old[key]
	}
	return value, ok
}

// age drops the old generation.
func (m *recentMap[K, V]) age() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.young, m.old = nil, m.young
}
