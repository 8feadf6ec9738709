// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"unicode/utf8"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// The major types of RFC 8949, in the position that they have in an item's first byte.
const (
	majorUint byte = iota << 5
	majorNegative
	majorBytes
	majorText
	majorArray
	majorMap
	majorTag
	majorSimple
)

// Items, and first bytes of floats.
const (
	itemAbsent    = 0xe0 // a field that an earlier release has not saved: it keeps the constructor's value
	itemFalse     = 0xf4
	itemTrue      = 0xf5
	itemNull      = 0xf6
	itemUndefined = 0xf7 // the zero value of a type with marshalers; a map of which it is unknown whether it was nil
	headFloat32   = 0xfa
	headFloat64   = 0xfb
)

// Tags. All but the first are private to this format.
const (
	tagTyped   = 27     // [type, value]: the content of an interface
	tagTime    = 0xba00 // see time.go
	tagPointer = 0xba01 // a non-nil pointer to a value that could be taken for nil
	tagTerm    = 0xba02 // bytes: an Erlang term without its version byte
	tagTable   = 0xba03 // see table.go
	tagAmended = 0xba04 // [bytes of a marshaler, the fields that those do not bring back]
	tagBinary  = 0xba10 // bytes of MarshalBinary
	tagText    = 0xba11
	tagJSON    = 0xba12
	tagGob     = 0xba13
)

// magic begins every stored value: the tag of self-described CBOR.
const magic = "\xd9\xd9\xf7"

var errDamaged = errors.New("the stored data is damaged")

func appendHead(b []byte, major byte, n uint64) []byte {
	switch {
	case n < 24:
		return append(b, major|byte(n))
	case n <= math.MaxUint8:
		return append(b, major|24, byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(b, major|25), uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(b, major|26), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, major|27), n)
}

func appendLen(b []byte, major byte, n int) []byte { return appendHead(b, major, uint64(n)) }

func appendTag(b []byte, tag uint64) []byte { return appendHead(b, majorTag, tag) }

func appendInt(b []byte, n int64) []byte {
	if n < 0 {
		return appendHead(b, majorNegative, uint64(^n))
	}
	return appendHead(b, majorUint, uint64(n))
}

func appendBytes(b, data []byte) []byte { return append(appendLen(b, majorBytes, len(data)), data...) }

// appendString writes text, or bytes if s is not UTF-8.
func appendString(b []byte, s string) []byte {
	major := majorText
	if !utf8.ValidString(s) {
		major = majorBytes
	}
	return append(appendLen(b, major, len(s)), s...)
}

// entry is an encoded key and value.
type entry struct{ key, value []byte }

// sortEntries sorts by key, and reports whether the keys are distinct.
func sortEntries(entries []entry) (distinct bool) {
	coldsort.Sort(entries, func(x, y entry) int { return bytes.Compare(x.key, y.key) })
	for i := 1; i < len(entries); i++ {
		if bytes.Equal(entries[i-1].key, entries[i].key) {
			return false
		}
	}
	return true
}

// appendMap sorts the entries, which makes the encoding deterministic.
func appendMap(b []byte, entries []entry) []byte {
	sortEntries(entries)
	b = appendLen(b, majorMap, len(entries))
	for _, e := range entries {
		b = append(append(b, e.key...), e.value...)
	}
	return b
}

// reader consumes items. After damaged input it is empty, and its methods return zero values.
type reader struct {
	rest     []byte
	damaged  bool
	hasBytes bool // json has rendered a byte string
}

func (r *reader) fail() { r.rest, r.damaged = nil, true }

// peek returns the next byte, or one that begins no item.
func (r *reader) peek() byte {
	if len(r.rest) == 0 {
		return 0xff
	}
	return r.rest[0]
}

func (r *reader) major() byte { return r.peek() & 0xe0 }

// accept consumes an item of one byte, if it is next.
func (r *reader) accept(item byte) bool {
	if r.peek() != item {
		return false
	}
	r.rest = r.rest[1:]
	return true
}

// acceptItem consumes the encoding of a whole item, if it is next.
func (r *reader) acceptItem(item []byte) bool {
	if !bytes.HasPrefix(r.rest, item) {
		return false
	}
	r.rest = r.rest[len(item):]
	return true
}

// acceptTag consumes a tag, if it is next.
func (r *reader) acceptTag(tag uint64) bool {
	if r.major() != majorTag {
		return false
	}
	ahead := *r
	if _, n := ahead.head(); n != tag {
		return false
	}
	*r = ahead
	return true
}

// head consumes the head of an item. The length of a string or container never exceeds the remaining input.
func (r *reader) head() (major byte, n uint64) {
	first := r.peek()
	major, n = first&0xe0, uint64(first&0x1f)
	size := 0
	if n >= 24 {
		size = 1 << (n - 24)
	}
	if size > 8 || len(r.rest) <= size {
		r.fail()
		return majorSimple, 0
	}
	if size > 0 {
		n = 0
		for _, c := range r.rest[1 : 1+size] {
			n = n<<8 | uint64(c)
		}
	}
	r.rest = r.rest[1+size:]
	if major >= majorBytes && major <= majorMap && n > uint64(len(r.rest)) {
		r.fail()
		return majorSimple, 0
	}
	return major, n
}

// length consumes the head of a container of the given major type.
func (r *reader) length(want byte) int {
	major, n := r.head()
	if major != want {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *reader) isString() bool { return r.major() == majorText || r.major() == majorBytes }

// bytes consumes text or bytes. The result is part of the input.
func (r *reader) bytes() []byte {
	major, n := r.head()
	if major != majorBytes && major != majorText {
		r.fail()
		return nil
	}
	data := r.rest[:n:n]
	r.rest = r.rest[n:]
	return data
}

func (r *reader) int() int64 {
	major, n := r.head()
	switch {
	case major > majorNegative || n > math.MaxInt64:
		r.fail()
		return 0
	case major == majorNegative:
		return ^int64(n)
	}
	return int64(n)
}

// item consumes a whole item and returns its encoding.
func (r *reader) item() []byte {
	start := r.rest
	for owed := uint64(1); owed > 0; owed-- {
		switch major, n := r.head(); major {
		case majorBytes, majorText:
			r.rest = r.rest[n:]
		case majorArray:
			owed += n
		case majorMap:
			owed += 2 * n
		case majorTag:
			owed++
		}
		if r.damaged {
			return nil
		}
	}
	n := len(start) - len(r.rest)
	return start[:n:n]
}

// entries consumes a map.
func (r *reader) entries() []entry {
	list := make([]entry, r.length(majorMap))
	for i := range list {
		list[i] = entry{r.item(), r.item()}
	}
	return list
}

// items consumes an array.
func (r *reader) items() [][]byte {
	list := make([][]byte, r.length(majorArray))
	for i := range list {
		list[i] = r.item()
	}
	return list
}

// wellFormed reports whether data is exactly one item.
func wellFormed(data []byte) bool {
	r := reader{rest: data}
	return r.item() != nil && len(r.rest) == 0
}

func stringOf(item []byte) string {
	r := reader{rest: item}
	return string(r.bytes())
}

// describe names the sort of the next item, for errors.
func (r *reader) describe() string {
	switch first := r.peek(); {
	case first == itemTrue || first == itemFalse:
		return "a boolean"
	case first == headFloat32 || first == headFloat64:
		return "a float"
	case first == itemNull || first == itemUndefined:
		return "nil"
	}
	return [...]string{"an integer", "a negative integer", "bytes", "a string", "a list", "a map or struct",
		"a value of another type", "damaged"}[r.major()>>5]
}
