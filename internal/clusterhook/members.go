// SPDX-License-Identifier: Apache-2.0

package clusterhook

import (
	"sync"
	"sync/atomic"
)

// Member is what routers and pools use of a member. The zero value describes a node that is none.
type Member struct {
	Zone    string
	Weight  float64
	Suspect bool // it may be dead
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

// Get returns the member of a name.
func (m *Members) Get(name string) Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byName[name]
}

// Set changes a member, or removes it if given the zero value.
func (m *Members) Set(name string, member Member) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byName[name] == member {
		return
	}
	if m.byName == nil {
		m.byName = map[string]Member{}
	}
	m.byName[name] = member
	if member == (Member{}) {
		delete(m.byName, name)
	}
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
