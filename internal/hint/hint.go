// SPDX-License-Identifier: Apache-2.0

package hint

import (
	"encoding/binary"
	"errors"
	"slices"
)

// Code is the kind of a hint. The numbers are part of the protocol.
type Code byte

// Codes without a payload.
const (
	Empty     Code = 1 // a slice or map of length 0 is not nil
	Present   Code = 2 // the atom nil or undefined is the content of a pointer or optional field, not its absence
	NonFinite Code = 3 // a float is NaN or infinite
)

// Codes with a payload.
const (
	Time     Code = 16 // see Writer.AddTime
	Duration Code = 17 // nanoseconds, as a varint
	Type     Code = 18 // the descriptor of the dynamic type of an interface
	// ErrorClass is on an error: see package errclass.
	ErrorClass Code = 19
	// Fields is on the result of a marshaler: see Writer.AddFields.
	Fields Code = 20
	// Optional is on a struct: see Writer.AddOptional.
	Optional Code = 21
	// sameOptional stands for an Optional. Its payload is one byte, the number of an earlier hint with that code.
	sameOptional Code = 22
)

const (
	firstWithPayload = 16
	// firstShortType plus a byte below maxShort stands for a Type whose descriptor is that byte.
	firstShortType, maxShort = 64, 64
	// firstTypeIndex plus i stands for a Type with the descriptor of the i-th hint that has the code Type.
	firstTypeIndex, maxTypes = 128, 128
	// maxStacked limits the hints at one offset, which Take has to search.
	maxStacked = 32
)

// Plain is a message that its receiver takes without naming a type. For a peer that keeps types it is encoded like the
// content of an interface. For an older one it has hints only if it is a struct that its term names.
type Plain any

// Packed is a value in a place that has no hints, such as an argument in a list. A peer that keeps types gets it as
// {'$banyan_packed', Binary}, which has the value with its hints. Any other receiver gets the term of Value.
type Packed struct {
	Value  any
	Binary []byte // nil if it is to be encoded from Value
}

// Deferred decodes a term with its hints into what p points to. It may be called once.
type Deferred func(p any) error

// Late is a cast with hints whose type was unknown on arrival, because its process had exited.
type Late struct {
	Term any
	Into Deferred
}

// Writer builds a list of hints. Offsets must not decrease.
type Writer struct {
	buf   []byte
	last  int // the offset of the latest hint
	types []string
	// optional has the payloads of the first maxTypes hints with the code Optional.
	optional []string

	// TermsOnly refuses values that have no valid term, such as a NaN.
	TermsOnly bool
}

// Reset starts an empty list for a message that begins at offset base.
func (w *Writer) Reset(base int) {
	if cap(w.buf) > 64<<10 {
		w.buf = nil
	}
	w.buf, w.last, w.types = w.buf[:0], base, w.types[:0]
	w.optional = w.optional[:0]
}

// Bytes returns the list, which is valid until the next call of another method.
func (w *Writer) Bytes() []byte { return w.buf }

// Add adds a hint without a payload.
func (w *Writer) Add(at int, c Code) {
	w.buf = append(binary.AppendUvarint(w.buf, uint64(at-w.last)), byte(c))
	w.last = at
}

func (w *Writer) addPayload(at int, c Code, payload []byte) {
	w.Add(at, c)
	w.buf = append(binary.AppendUvarint(w.buf, uint64(len(payload))), payload...)
}

// AddDuration adds a Duration.
func (w *Writer) AddDuration(at int, nanoseconds int64) {
	var b [binary.MaxVarintLen64]byte
	w.addPayload(at, Duration, binary.AppendVarint(b[:0], nanoseconds))
}

// AddErrorClass adds an ErrorClass.
func (w *Writer) AddErrorClass(at int, class []byte) { w.addPayload(at, ErrorClass, class) }

// AddType adds a Type in its shortest form.
func (w *Writer) AddType(at int, descriptor string) {
	if len(descriptor) == 1 && descriptor[0] < maxShort {
		w.Add(at, firstShortType+Code(descriptor[0]))
		return
	}
	if i := slices.Index(w.types, descriptor); i >= 0 {
		w.Add(at, firstTypeIndex+Code(i))
		return
	}
	if len(w.types) < maxTypes {
		w.types = append(w.types, descriptor)
	}
	w.addPayload(at, Type, []byte(descriptor))
}

// AddOptional adds the keys that a struct omits when they are empty, separated by commas. A reader can then tell an
// empty field from one that the sender does not have.
func (w *Writer) AddOptional(at int, keys string) {
	if i := slices.Index(w.optional, keys); i >= 0 {
		w.addPayload(at, sameOptional, []byte{byte(i)})
		return
	}
	if len(w.optional) < maxTypes {
		w.optional = append(w.optional, keys)
	}
	w.addPayload(at, Optional, []byte(keys))
}

// Mark returns the end of the list, for Insert.
func (w *Writer) Mark() int { return len(w.buf) }

// Insert adds a hint without a payload before those added since mark, which must all have the same offset.
func (w *Writer) Insert(mark, at int, c Code) {
	if mark == len(w.buf) {
		w.Add(at, c)
		return
	}
	_, n := binary.Uvarint(w.buf[mark:])
	w.buf = slices.Insert(w.buf, mark+n, byte(c), 0)
}

// Reader follows a list of hints while its message is decoded from front to back.
type Reader struct {
	rest  []byte
	last  int // the offset of the hint before rest
	types [][]byte
	// optional is like Writer.optional.
	optional [][]byte
}

var errInvalid = errors.New("invalid list of hints")

// Reset checks a list for the message between the offsets base and end. r refers to list until the next Reset.
func (r *Reader) Reset(list []byte, base, end int) error {
	clear(r.types)
	clear(r.optional)
	r.rest, r.last, r.types = nil, base, r.types[:0]
	r.optional = r.optional[:0]
	at, stacked := base, 0
	for rest := list; len(rest) > 0; {
		h, ok := parse(rest)
		if !ok || h.delta >= uint64(end-at) || h.code >= firstTypeIndex && int(h.code-firstTypeIndex) >= len(r.types) {
			return errInvalid
		}
		stacked++
		if h.delta != 0 {
			stacked = 1
		}
		if stacked > maxStacked {
			return errInvalid
		}
		if h.code == Type && len(r.types) < maxTypes {
			r.types = append(r.types, h.payload)
		}
		if h.code == Optional && len(r.optional) < maxTypes {
			r.optional = append(r.optional, h.payload)
		}
		if h.code == sameOptional && (len(h.payload) != 1 || int(h.payload[0]) >= len(r.optional)) {
			return errInvalid
		}
		at, rest = at+int(h.delta), h.rest
	}
	r.rest = list
	return nil
}

// Clone returns a reader that shares no memory with r, for the part of the message that begins at offset start.
func (r *Reader) Clone(start int) *Reader {
	c := &Reader{rest: slices.Clone(r.rest), last: r.last - start}
	for _, t := range r.types {
		c.types = append(c.types, slices.Clone(t))
	}
	for _, keys := range r.optional {
		c.optional = append(c.optional, slices.Clone(keys))
	}
	return c
}

// Take consumes the next hint with code c at an offset, and all hints before it. The payload aliases the list.
func (r *Reader) Take(at int, c Code) (payload []byte, ok bool) {
	for rest, last := r.rest, r.last; len(rest) > 0; {
		h, _ := parse(rest)
		rest, last = h.rest, last+int(h.delta)
		if last > at {
			break
		}
		switch {
		case h.code >= firstTypeIndex:
			h.code, h.payload = Type, r.types[h.code-firstTypeIndex]
		case h.code >= firstShortType:
			h.code, h.payload = Type, shortTypes[h.code-firstShortType:][:1]
		case h.code == sameOptional:
			h.code, h.payload = Optional, r.optional[h.payload[0]]
		}
		found := last == at && h.code == c
		if found || last < at {
			r.rest, r.last = rest, last
		}
		if found {
			return h.payload, true
		}
	}
	return nil, false
}

var shortTypes = func() (b [maxShort]byte) {
	for i := range b {
		b[i] = byte(i)
	}
	return b
}()

type entry struct {
	delta         uint64
	code          Code
	payload, rest []byte
}

func parse(b []byte) (h entry, ok bool) {
	delta, n := binary.Uvarint(b)
	if n <= 0 || n == len(b) {
		return h, false
	}
	h = entry{delta: delta, code: Code(b[n]), rest: b[n+1:]}
	if h.code < firstWithPayload || h.code >= firstShortType {
		return h, true
	}
	size, n := binary.Uvarint(h.rest)
	if n <= 0 || size > uint64(len(h.rest)-n) {
		return h, false
	}
	h.payload, h.rest = h.rest[n:][:size], h.rest[n:][size:]
	return h, true
}
