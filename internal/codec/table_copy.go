// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"math/rand/v2"
)

// Separate is the reverse of Expand. The tables get new ids, because rows with the old ones may still exist.
func Separate(expanded []byte) (c Capture, err error) {
	c.Data, err = replaceTables(expanded, func(b []byte, r *reader) []byte {
		elements := r.marker().elements
		if len(elements) == 0 {
			return appendMarker(b, 0)
		}
		id := max(rand.Uint64(), 1)
		c.Tables = append(c.Tables, id)
		for _, e := range elements {
			c.Rows = append(c.Rows, Row{id, string(e.key), e.value})
		}
		return appendMarker(b, id)
	})
	return c, err
}

// Inline turns the tables of an expanded state into plain maps, so that it can be shown and compared without their ids.
// It returns other data unchanged.
func Inline(expanded []byte) []byte {
	if !bytes.HasPrefix(expanded, []byte(magic)) {
		return expanded
	}
	plain, err := replaceTables(expanded, func(b []byte, r *reader) []byte {
		elements := r.marker().elements
		b = appendLen(b, majorMap, len(elements))
		for _, e := range elements {
			b = append(append(b, e.key...), e.value...)
		}
		return b
	})
	if err != nil {
		return expanded
	}
	return plain
}
