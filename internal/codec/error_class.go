// SPDX-License-Identifier: Apache-2.0

package codec

import "bytes"

// An error is stored as the bytes of its Erlang term. Its class follows the term within those bytes, where earlier
// releases ignore it.

// WithErrorClass adds a class to data, which is a marshaled value of type error.
func WithErrorClass(data, class []byte) []byte {
	content, ok := termBytes(data)
	if !ok {
		return data
	}
	return appendBytes(appendTag([]byte(magic), tagTerm), append(bytes.Clone(content), class...))
}

// ErrorClass returns what WithErrorClass has added, or nothing.
func ErrorClass(data []byte) []byte {
	content, ok := termBytes(data)
	d := termReader(content)
	if !ok || d.Skip() != nil {
		return nil
	}
	return content[d.Pos():]
}

func termBytes(data []byte) ([]byte, bool) {
	item, ok := bytes.CutPrefix(data, []byte(magic))
	r := reader{rest: item}
	if !ok || !r.acceptTag(tagTerm) {
		return nil, false
	}
	content := r.bytes()
	return content, !r.damaged
}
