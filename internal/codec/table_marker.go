// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"slices"
)

// marker is a table as it stands in a state: see Table.
type marker struct {
	id       uint64
	elements []entry
}

// marker consumes what follows tagTable.
func (r *reader) marker() (m marker) {
	expanded := r.accept(majorArray | 2)
	major, id := r.head()
	if major != majorUint {
		r.fail()
	}
	m.id = id
	if expanded {
		m.elements = r.entries()
	}
	return m
}

func appendMarker(b []byte, id uint64) []byte {
	return appendHead(appendTag(b, tagTable), majorUint, id)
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
	return replaceTables(item, func(b []byte, r *reader) []byte { return appendMarker(b, r.marker().id) })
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
		m := r.marker()
		b = appendLen(appendTag(slices.Grow(b, size), tagTable), majorArray, 2)
		b = appendLen(appendHead(b, majorUint, m.id), majorMap, count[m.id])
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
