// SPDX-License-Identifier: Apache-2.0

package hint

import "encoding/binary"

const layoutBytes = 8

// AddFields adds a Fields: a hash of the type's layout, the length of hints as a uvarint, hints, and the term that they
// refer to. That term has the fields of the value.
func (w *Writer) AddFields(at int, layout uint64, hints, term []byte) {
	var b [layoutBytes + binary.MaxVarintLen64]byte
	head := binary.AppendUvarint(binary.BigEndian.AppendUint64(b[:0], layout), uint64(len(hints)))
	w.Add(at, Fields)
	w.buf = binary.AppendUvarint(w.buf, uint64(len(head)+len(hints)+len(term)))
	w.buf = append(append(append(w.buf, head...), hints...), term...)
}

// ParseFields reads the payload of a Fields. The results alias it.
func ParseFields(payload []byte) (layout uint64, hints, term []byte, ok bool) {
	if len(payload) < layoutBytes {
		return 0, nil, nil, false
	}
	layout, rest := binary.BigEndian.Uint64(payload), payload[layoutBytes:]
	size, n := binary.Uvarint(rest)
	if n <= 0 || size > uint64(len(rest)-n) {
		return 0, nil, nil, false
	}
	return layout, rest[n:][:size], rest[n:][size:], true
}
