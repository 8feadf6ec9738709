// SPDX-License-Identifier: Apache-2.0

package replica

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"
)

// Dot identifies a change by its writer, and by the number of changes that the writer had made.
type Dot struct{ Origin, Count uint64 }

// Clock has, for each origin, the number of its changes that a replica contains.
type Clock map[uint64]uint64

func (c Clock) has(d Dot) bool { return c[d.Origin] >= d.Count }

// Value is the result of one Put. Data is never modified.
type Value struct {
	Dot  Dot
	Data []byte
}

// Change is a Put or a Remove, for other replicas to apply.
type Change struct {
	Key      string
	Dot      Dot
	Replaces []Dot
	Data     []byte // empty for a Remove
}

// State is the whole content of a replica.
type State struct {
	Clock  Clock
	Values map[string][]Value
}

// Compact omits the Data of each value that equals the first of its key, so that equal concurrent writes take the space
// of one. Merge restores it.
func (s State) Compact() {
	for key, values := range s.Values {
		if len(values) == 1 {
			continue
		}
		values = slices.Clone(values)
		for i := 1; i < len(values); i++ {
			if bytes.Equal(values[i].Data, values[0].Data) {
				values[i].Data = nil
			}
		}
		s.Values[key] = values
	}
}

// Map is a replica. It is not safe for concurrent use.
type Map struct {
	origin uint64
	clock  Clock
	// values has several for a key after concurrent writes. They are sorted by origin, and the first one counts.
	// A slice is never empty, and is replaced instead of modified.
	values map[string][]Value
	size   int // of the keys and their first values
}

// New returns an empty replica. No other replica may ever have the same origin.
func New(origin uint64) *Map {
	return &Map{origin: origin, clock: Clock{}, values: map[string][]Value{}}
}

// Get returns the value of a key. Its Data is nil if there is none.
func (m *Map) Get(key string) Value {
	if values := m.values[key]; len(values) > 0 {
		return values[0]
	}
	return Value{}
}

// Dots returns those of the values of a key. A removal or a change replaces all that its replica has seen.
func (m *Map) Dots(key string) (dots []Dot) {
	for _, v := range m.values[key] {
		dots = append(dots, v.Dot)
	}
	return dots
}

// Keys returns the keys in no order.
func (m *Map) Keys() iter.Seq[string] { return maps.Keys(m.values) }

// Len returns the number of keys.
func (m *Map) Len() int { return len(m.values) }

// Size returns the bytes of the keys and their values.
func (m *Map) Size() int { return m.size }

// Clock returns a copy of the clock.
func (m *Map) Clock() Clock { return maps.Clone(m.clock) }

// Covers reports whether the replica contains all changes of a clock.
func (m *Map) Covers(c Clock) bool {
	for origin, count := range c {
		if m.clock[origin] < count {
			return false
		}
	}
	return true
}

// Outranked reports whether a change has lost to a concurrent one.
func (m *Map) Outranked(c Change) bool {
	return slices.IndexFunc(m.values[c.Key], func(v Value) bool { return v.Dot == c.Dot }) > 0
}

// Put sets a key, or removes it if data is empty.
func (m *Map) Put(key string, data []byte) Change {
	c := Change{Key: key, Dot: Dot{m.origin, m.clock[m.origin] + 1}, Data: data}
	for _, v := range m.values[key] {
		c.Replaces = append(c.Replaces, v.Dot)
	}
	m.Apply(c)
	return c
}

// Apply applies a change, unless the replica already contains it. It returns false, and does nothing, if the change
// depends on one that is missing. The caller must then Merge the state of the writer.
func (m *Map) Apply(c Change) bool {
	if m.clock.has(c.Dot) {
		return true
	}
	missing := func(d Dot) bool { return !m.clock.has(d) }
	if m.clock[c.Dot.Origin] != c.Dot.Count-1 || slices.ContainsFunc(c.Replaces, missing) {
		return false
	}
	m.clock[c.Dot.Origin] = c.Dot.Count
	replaced := func(v Value) bool { return slices.Contains(c.Replaces, v.Dot) }
	values := slices.DeleteFunc(slices.Clone(m.values[c.Key]), replaced)
	if len(c.Data) > 0 {
		values = append(values, Value{c.Dot, c.Data})
	}
	m.set(c.Key, values)
	return true
}

// State returns the content. Later changes do not modify it.
func (m *Map) State() State { return State{m.Clock(), maps.Clone(m.values)} }

// Merge adds the changes that another replica contains, and returns the keys that may have changed.
func (m *Map) Merge(other State) (changed []string) {
	if m.Covers(other.Clock) {
		return nil
	}
	for key, mine := range m.values {
		removed := func(v Value) bool {
			kept := slices.ContainsFunc(other.Values[key], func(o Value) bool { return o.Dot == v.Dot })
			return other.Clock.has(v.Dot) && !kept
		}
		if slices.ContainsFunc(mine, removed) {
			m.set(key, slices.DeleteFunc(slices.Clone(mine), removed))
			changed = append(changed, key)
		}
	}
	for key, theirs := range other.Values {
		for _, v := range theirs {
			if len(v.Data) == 0 {
				v.Data = theirs[0].Data
			}
			if !m.clock.has(v.Dot) {
				m.set(key, append(slices.Clone(m.values[key]), v))
				changed = append(changed, key)
			}
		}
	}
	for origin, count := range other.Clock {
		m.clock[origin] = max(m.clock[origin], count)
	}
	return changed
}

func (m *Map) set(key string, values []Value) {
	if old := m.values[key]; len(old) > 0 {
		m.size -= len(key) + len(old[0].Data)
	}
	if len(values) == 0 {
		delete(m.values, key)
		return
	}
	slices.SortFunc(values, func(a, b Value) int { return cmp.Compare(a.Dot.Origin, b.Dot.Origin) })
	for i := 1; i < len(values); i++ {
		if bytes.Equal(values[i].Data, values[0].Data) {
			values[i].Data = values[0].Data // one copy in memory
		}
	}
	m.values[key] = values
	m.size += len(key) + len(values[0].Data)
}
