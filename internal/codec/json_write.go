// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// A value that has no lossless natural form is an object whose first member has one of these names. Each name is
// reserved only for the types that use it.
const (
	jsonBase64  = "$base64"   // a string that is not UTF-8, or bytes whose marshalers do not round-trip
	jsonText    = "$text"     // a json.RawMessage that cannot be inlined
	jsonCBOR    = "$cbor"     // the stored item of a time or an opaque type, in base64
	jsonWire    = "$protobuf" // the wire bytes of a protobuf message with the opaque API, in base64
	jsonPointer = "$pointer"  // a non-nil pointer to a value that could be taken for nil
	jsonType    = "$type"     // the content of an interface, followed by jsonValue
	jsonValue   = "$value"
)

// ToJSON renders what ptr points to. The result is compact, deterministic and on one line, and FromJSON reads it back
// as a value with the same encoding, except for the leaves of errors. It omits unknown fields: see
// [Tracker.HasUnknown].
func (t *Type) ToJSON(ptr reflect.Value) ([]byte, error) {
	if err := new(encoder).value(t.plan, ptr.Elem()); err != nil { // jsonWriter does not check for cycles
		return nil, err
	}
	w := jsonWriter{zones: zoneCache{}}
	if err := w.value(t.plan, ptr.Elem()); err != nil {
		return nil, err
	}
	return w.buf, nil
}

// jsonWriter renders addressable values that the encoder accepts.
type jsonWriter struct {
	buf      []byte
	zones    zoneCache
	keyDepth int
}

func (w *jsonWriter) raw(s string) { w.buf = append(w.buf, s...) }

func (w *jsonWriter) value(p *plan, v reflect.Value) error {
	if p.nullable() && p.class != classOpaque && p.class != classTable && v.IsNil() {
		w.raw("null")
		return nil
	}
	form := jsonFormOf(p)
	if form.marshals() && w.marshaled(p, form, v) {
		return nil
	}
	switch p.class {
	case classStruct:
		return w.structure(p, form, v)
	case classList:
		return w.list(p, v)
	case classMap:
		return w.mapping(p, v)
	case classTable:
		return w.table(p, *tableIn(v))
	case classPointer:
		return w.pointer(p, v)
	case classInterface:
		return w.dynamic(v)
	case classTime:
		w.time(*timeIn(v))
	case classOpaque:
		return w.opaque(p, v)
	default:
		w.scalar(p, form, v)
	}
	return nil
}

func (w *jsonWriter) scalar(p *plan, form *jsonForm, v reflect.Value) {
	switch p.class {
	case classBool:
		w.buf = strconv.AppendBool(w.buf, v.Bool())
	case classInt:
		w.buf = strconv.AppendInt(w.buf, v.Int(), 10)
	case classUint:
		w.buf = strconv.AppendUint(w.buf, v.Uint(), 10)
	case classFloat:
		w.float(v.Float(), p.typ.Bits())
	case classComplex:
		w.raw("[")
		w.float(real(v.Complex()), p.typ.Bits()/2)
		w.raw(",")
		w.float(imag(v.Complex()), p.typ.Bits()/2)
		w.raw("]")
	case classString:
		if utf8.ValidString(v.String()) {
			w.buf = appendQuoted(w.buf, v.String())
		} else {
			w.wrapped(jsonBase64, bytesOf(v.String()))
		}
	case classBytes:
		switch data := v.Bytes(); {
		case p.typ == rawMessageType && utf8.Valid(data):
			w.raw(`{"` + jsonText + `":`)
			w.buf = append(appendQuoted(w.buf, string(data)), '}')
		case form.marshals(): // a string would be passed to the unmarshaler
			w.wrapped(jsonBase64, data)
		default:
			w.base64(data)
		}
	}
}

func (w *jsonWriter) base64(data []byte) {
	w.buf = append(base64.StdEncoding.AppendEncode(append(w.buf, '"'), data), '"')
}

func (w *jsonWriter) wrapped(name string, data []byte) {
	w.raw(`{"` + name + `":`)
	w.base64(data)
	w.raw("}")
}

func (w *jsonWriter) float(f float64, bits int) {
	switch abs := math.Abs(f); {
	case f != f:
		w.raw(`"NaN"`)
	case math.IsInf(f, 1):
		w.raw(`"Infinity"`)
	case math.IsInf(f, -1):
		w.raw(`"-Infinity"`)
	case abs != 0 && (abs < 1e-6 || abs >= 1e21):
		w.buf = strconv.AppendFloat(w.buf, f, 'e', -1, bits)
	default:
		w.buf = strconv.AppendFloat(w.buf, f, 'f', -1, bits)
	}
}

// appendQuoted writes UTF-8 as a JSON string. It escapes control characters and line separators, but not HTML.
func appendQuoted(b []byte, s string) []byte {
	b = append(b, '"')
	for _, c := range s {
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', byte(c))
		case c == '\n':
			b = append(b, `\n`...)
		case c == '\r':
			b = append(b, `\r`...)
		case c == '\t':
			b = append(b, `\t`...)
		case c < ' ' || c >= 0x7f && c <= 0x9f || c == '\u2028' || c == '\u2029':
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = utf8.AppendRune(b, c)
		}
	}
	return append(b, '"')
}

// member writes the name of the member of an object that has the index i.
func (w *jsonWriter) member(i int, name string) {
	if i > 0 {
		w.raw(",")
	}
	w.buf = append(appendQuoted(w.buf, name), ':')
}

func (w *jsonWriter) structure(p *plan, form *jsonForm, v reflect.Value) error {
	w.raw("{")
	for i, f := range form.fields {
		w.member(i, f.name)
		if err := w.value(f.plan, f.in(v)); err != nil {
			return at("."+f.name, err)
		}
	}
	if unknown, _ := p.unknownBytes(v); len(unknown) > 0 { // the encoder has accepted v
		w.member(len(form.fields), unknownName)
		w.base64(unknown)
	}
	w.raw("}")
	return nil
}

func (w *jsonWriter) list(p *plan, v reflect.Value) error {
	w.raw("[")
	for i := range v.Len() {
		if i > 0 {
			w.raw(",")
		}
		if err := w.value(p.elem, v.Index(i)); err != nil {
			return at(fmt.Sprintf("[%d]", i), err)
		}
	}
	w.raw("]")
	return nil
}

func (w *jsonWriter) pointer(p *plan, v reflect.Value) error {
	const open = `{"` + jsonPointer + `":`
	start := len(w.buf)
	if err := w.value(p.elem, v.Elem()); err != nil {
		return err
	}
	if out := w.buf[start:]; string(out) == "null" || beginsWith(out, jsonPointer) {
		w.buf = append(slices.Insert(w.buf, start, []byte(open)...), '}')
	}
	return nil
}

// jsonEntry is an element of a map or a table.
type jsonEntry struct {
	name    string
	key     reflect.Value
	elem    reflect.Value // of a map
	encoded []byte        // of a table
}

func (w *jsonWriter) mapping(p *plan, v reflect.Value) error {
	entries := make([]jsonEntry, 0, v.Len())
	for key, elem := range v.Seq2() {
		entries = append(entries, jsonEntry{key: addressable(key), elem: addressable(elem)})
	}
	return w.entries(p, entries)
}

func (w *jsonWriter) table(p *plan, t *Table) error {
	if t == nil {
		return w.entries(p, nil)
	}
	if t.err != nil {
		return t.err
	}
	entries := make([]jsonEntry, 0, t.Len())
	for encoded, data := range t.elements {
		key := reflect.New(p.key.typ).Elem()
		if _, err := new(decoder).decode(p.key, key, bytesOf(encoded)); err != nil {
			return at("[key]", err)
		}
		entries = append(entries, jsonEntry{key: key, encoded: data})
	}
	return w.entries(p, entries)
}

// entries sorts numbers by value, and other keys by name.
func (w *jsonWriter) entries(p *plan, entries []jsonEntry) (err error) {
	for i := range entries {
		entries[i].name, err = w.keyName(p.key, entries[i].key)
		if err != nil {
			return at("[key]", err)
		}
	}
	coldsort.Sort(entries, func(a, b jsonEntry) int {
		switch p.key.class {
		case classInt:
			return cmp.Compare(a.key.Int(), b.key.Int())
		case classUint:
			return cmp.Compare(a.key.Uint(), b.key.Uint())
		case classFloat:
			return cmp.Or(cmp.Compare(a.key.Float(), b.key.Float()), cmp.Compare(a.name, b.name))
		}
		return cmp.Compare(a.name, b.name)
	})
	w.raw("{")
	for i, e := range entries {
		if e.encoded != nil {
			e.elem = reflect.New(p.elem.typ).Elem()
			_, err = new(decoder).decode(p.elem, e.elem, e.encoded)
		}
		w.member(i, e.name)
		if err == nil {
			err = w.value(p.elem, e.elem)
		}
		if err != nil {
			return at(memberStep(e.name), err)
		}
	}
	w.raw("}")
	return nil
}
