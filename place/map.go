// SPDX-License-Identifier: Apache-2.0

package place

import (
	"encoding/json"
	"iter"
	"maps"

	"github.com/banyan-go/banyan/internal/codec"
)

// Map is a map in a saved state that stores a row for each element. A turn encodes and writes only the elements that it
// sets or deletes, in the same commit as the rest of the state, and a rollback undoes them. The elements do not count
// toward the size limit of the state. All of them are loaded when the process starts.
//
// A Map holds copies: to change an element, Get it, change it, and Set it again. That is so for pointers, too.
//
// The zero Map is empty and ready to use. It must be a field of the state, or of a struct that the state holds by
// value. It needs [Transactional] or [Saved], with the database as the store. A field can change from a plain map to a
// Map, and its elements then move to rows as the entity is written.
//
// Like the rest of the state, a Map must only be used by its process.
type Map[K comparable, V any] struct {
	_ [0]K // package codec finds the types here
	_ [0]V
	t *codec.Table
}

// Get returns a copy of the element with the given key.
func (m Map[K, V]) Get(key K) (value V, ok bool) { return codec.Get[K, V](m.t, key) }

// Set stores a copy of value under key. If that cannot be saved, or the encoded key exceeds 1 KiB, the turn fails.
func (m *Map[K, V]) Set(key K, value V) {
	if m.t == nil {
		m.t = &codec.Table{}
	}
	codec.Set(m.t, key, value)
}

// Delete removes the element with the given key, if there is one.
func (m *Map[K, V]) Delete(key K) { codec.Delete(m.t, key) }

// Clear removes all elements. Its cost does not depend on their number: their rows are deleted in the background.
func (m *Map[K, V]) Clear() { m.t = nil }

// Len returns the number of elements.
func (m Map[K, V]) Len() int { return m.t.Len() }

// All yields the keys and copies of the elements, in no particular order. The loop may call Set and Delete, with the
// same effect as on a plain map.
func (m Map[K, V]) All() iter.Seq2[K, V] { return codec.All[K, V](m.t) }

// MarshalJSON encodes the elements as encoding/json does those of a plain map.
func (m Map[K, V]) MarshalJSON() ([]byte, error) { return json.Marshal(maps.Collect(m.All())) }
