// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"slices"
)

// marker is a table as it stands in a state: see Table.
type marker struct {
	id           uint64
	inline, rows []entry
}

// marker consumes what follows tagTable.
func (r *reader) marker() (m marker, err error) {
	n := r.length(majorArray)
	major, id := r.head()
	if m.id, m.inline = id, r.entries(); n == 3 {
		m.rows = r.entries()
	}
	if r.damaged || major != majorUint || n != 2 && n != 3 {
		return marker{}, errDamaged
	}
	return m, nil
}

// elements applies inline to rows.
func (m marker) elements() []entry {
	overridden := map[string]bool{}
	for _, e := range m.inline {
		overridden[string(e.key)] = true
	}
	list := slices.DeleteFunc(slices.Clone(m.rows), func(e entry) bool { return overridden[string(e.key)] })
	return slices.DeleteFunc(append(list, m.inline...), func(e entry) bool { return e.value[0] == itemDeleted })
}

func appendMarker(b []byte, id uint64, inline []entry) []byte {
	return appendMap(appendHead(appendLen(appendTag(b, tagTable), majorArray, 2), majorUint, id), inline)
}

var tableTag = appendTag(nil, tagTable)

// replaceTables copies item, and lets replace write what stands for each tagTable and the item that follows it.
func replaceTables(item []byte, replace func(b []byte, r *reader) []byte) ([]byte, error) {
	if !bytes.Contains(item, tableTag) {
		return item, nil
	}
	var b []byte
	r := reader{rest: item}
	for len(r.rest) > 0 {
		done := len(item) - len(r.rest)
		if r.acceptTag(tagTable) {
			b = replace(append(b, item[:done]...), &r)
			item = r.rest
		} else if r.isString() {
			r.bytes()
		} else {
			r.head()
		}
	}
	if r.damaged {
		return nil, errDamaged
	}
	return append(b, item...), nil
}

// withoutRows undoes Expand.
func withoutRows(item []byte) ([]byte, error) {
	return replaceTables(item, func(b []byte, r *reader) []byte {
		m, err := r.marker()
		if err != nil {
			r.fail()
		}
		return appendMarker(b, m.id, m.inline)
	})
}

// Row is an element of a table as it is stored. Key and Value are encoded. A nil Value deletes the row.
type Row struct {
	Table uint64
	Key   string
	Value []byte
}

// Expand returns a stored state with the rows of its tables included, which is the form that is decoded.
func Expand(data []byte, rows []Row) ([]byte, error) {
	if len(rows) == 0 {
		return data, nil
	}
	count, size := map[uint64]int{}, 0
	for _, row := range rows {
		if !wellFormed(bytesOf(row.Key)) || !wellFormed(row.Value) {
			return nil, errDamaged
		}
		count[row.Table]++
		size += len(row.Key) + len(row.Value)
	}
	return replaceTables(data, func(b []byte, r *reader) []byte {
		m, err := r.marker()
		if err != nil {
			r.fail()
		}
		b = appendLen(appendTag(slices.Grow(b, size), tagTable), majorArray, 3)
		b = appendLen(appendMap(appendHead(b, majorUint, m.id), m.inline), majorMap, count[m.id])
		for _, row := range rows {
			if row.Table == m.id {
				b = append(append(b, row.Key...), row.Value...)
				size -= len(row.Key) + len(row.Value)
			}
		}
		size = max(size, 0)
		return b
	})
}
