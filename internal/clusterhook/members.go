// SPDX-License-Identifier: Apache-2.0

package clusterhook

import (
	"sync"
	"sync/atomic"
)

// Member is what routers and pools use of a member.
type Member struct {
	Zone   string
	Weight float64
}

// Members is a node-local value that package cluster keeps current. Its methods do not block.
type Members struct {
	version atomic.Uint64

	mu       sync.Mutex
	byName   map[string]Member
	watchers map[*func()]struct{}
}

// Version increases with each change.
func (m *Members) Version() uint64 { return m.version.Load() }

// Get returns the member of a name, if there is one.
func (m *Members) Get(name string) (Member, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	member, ok := m.byName[name]
	return member, ok
}

// Set adds or changes a member.
func (m *Members) Set(name string, member Member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if old, ok := m.byName[name]; ok && old == member {
		return
	}
	if m.byName == nil {
		m.byName = map[string]Member{}
	}
	m.byName[name] = member
	m.changed()
}

// Remove removes a member.
func (m *Members) Remove(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.byName[name]; ok {
		delete(m.byName, name)
		m.changed()
	}
}

func (m *Members) changed() {
	m.version.Add(1)
	for notify := range m.watchers {
		(*notify)()
	}
}

// Watch calls notify after each change, until stop is called. notify must not block, or use m.
func (m *Members) Watch(notify func()) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.watchers == nil {
		m.watchers = map[*func()]struct{}{}
	}
	m.watchers[&notify] = struct{}{}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.watchers, &notify)
	}
}
