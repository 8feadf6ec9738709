// SPDX-License-Identifier: Apache-2.0

package place

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"iter"
	"maps"

	"github.com/banyan-go/banyan/internal/codec"
)

// Map is a map for large collections in a saved state. Each element is stored in its own row, so a turn encodes
// and writes only the elements that it sets or deletes. These changes commit, or roll back, with the rest of the
// state. Elements do not count toward the size limit of the state. All elements are loaded when the process
// starts.
//
// A Map stores and returns copies, even if V is a pointer. To change an element, call Get, modify the result, and
// call Set.
//
// The zero Map is empty and ready to use. A Map must be a field of the state, or of a struct that the state holds
// by value. The process must be [Transactional] or [Saved], and must be stored in the database. You can change the
// type of a field from a plain map to a Map: its elements move to rows as the entity is written.
//
// Like the rest of the state, a Map must be used only by its own process.
//
// A turn may change about 4 MiB of elements, or any amount if it changes at least a quarter of them. A build that
// has a plain map instead can read the elements, and can write the state if the whole map fits into one commit.
type Map[K comparable, V any] struct {
	_ [0]K // package codec finds the types here
	_ [0]V
	t *codec.Table
}

// Get returns a copy of the element with the given key, and reports whether the element exists.
func (m Map[K, V]) Get(key K) (value V, ok bool) { return codec.Get[K, V](m.t, key) }

// Set stores a copy of value under key. The turn fails if the value cannot be encoded, or if the encoded key
// exceeds 1 KiB.
func (m *Map[K, V]) Set(key K, value V) {
	if m.t == nil {
		m.t = &codec.Table{}
	}
	codec.Set(m.t, key, value)
}

// Delete removes the element with the given key, if there is one.
func (m *Map[K, V]) Delete(key K) { codec.Delete(m.t, key) }

// Clear removes all elements in constant time. Their rows are deleted in the background.
func (m *Map[K, V]) Clear() { m.t = nil }

// Len returns the number of elements.
func (m Map[K, V]) Len() int { return m.t.Len() }

// All returns an iterator over the keys and copies of the elements, in no particular order. The loop body may call
// Set and Delete, with the same effect as on a plain map.
func (m Map[K, V]) All() iter.Seq2[K, V] { return codec.All[K, V](m.t) }

// MarshalJSON implements [json.Marshaler]. The result is the same as for a plain map with the same elements.
func (m Map[K, V]) MarshalJSON() ([]byte, error) { return json.Marshal(maps.Collect(m.All())) }

// MarshalJSONTo is MarshalJSON with the options of the encoder, which then also apply to the elements.
func (m Map[K, V]) MarshalJSONTo(out *jsontext.Encoder) error {
	return jsonv2.MarshalEncode(out, maps.Collect(m.All()))
}
