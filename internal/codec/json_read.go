// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// FromJSON sets what ptr points to, a new zero value of the state type, from the form that ToJSON writes. Omitted
// fields are zero. Anything else that does not fit is an error with its path, and the value then stays unchanged.
func (t *Type) FromJSON(data []byte, ptr reflect.Value) error {
	scratch := reflect.New(t.plan.typ).Elem()
	if err := newJSONReader(data, zoneCache{}).document(t.plan, scratch); err != nil {
		return err
	}
	if err := new(encoder).value(t.plan, scratch); err != nil { // an unmarshaler may accept what cannot be saved
		return err
	}
	t.copySaved(ptr.Elem(), scratch)
	return nil
}

// jsonReader reads into addressable zero values.
type jsonReader struct {
	jsonTokens
	zones    zoneCache
	depth    int // counted as the encoder does
	keyDepth int
}

func newJSONReader(data []byte, zones zoneCache) *jsonReader {
	return &jsonReader{jsonTokens: newJSONTokens(data), zones: zones}
}

// document reads the whole input.
func (r *jsonReader) document(p *plan, v reflect.Value) error {
	if err := r.value(p, v); err != nil {
		return err
	}
	return r.end()
}

// nullable reports whether null stands for the zero value.
func (p *plan) nullable() bool {
	kind := p.typ.Kind()
	return kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map || kind == reflect.Interface ||
		p.class == classOpaque || p.class == classTable
}

func (r *jsonReader) value(p *plan, v reflect.Value) error {
	if r.peek() == 'n' && p.nullable() {
		_, err := r.token()
		return err
	}
	if form := jsonFormOf(p); form.marshals() {
		if done, err := r.marshaled(p, form, v); done {
			return err
		}
	}
	switch p.class {
	case classStruct:
		return r.structure(p, v)
	case classTable:
		return r.table(p, v)
	case classList, classMap, classPointer, classInterface:
		return r.reference(p, v)
	case classTime, classOpaque:
		if r.beginsWith(jsonCBOR) {
			return r.stored(p, v)
		}
		if p.storedAsWire() && r.beginsWith(jsonWire) {
			return r.wire(v)
		}
	case classComplex:
		return r.complex(p, v)
	case classString, classBytes:
		return r.bytes(p, v)
	}
	return r.scalar(p, v)
}

func (r *jsonReader) reference(p *plan, v reflect.Value) (err error) {
	if r.depth >= maxDepth {
		return fmt.Errorf("found more than %d levels of nesting, expected at most that many", maxDepth)
	}
	r.depth++
	switch p.class {
	case classList:
		err = r.list(p, v)
	case classMap:
		err = r.mapping(p, v)
	case classPointer:
		err = r.pointer(p, v)
	default:
		err = r.dynamic(p, v)
	}
	r.depth--
	return err
}

func (r *jsonReader) scalar(p *plan, v reflect.Value) error {
	tok, err := r.token()
	if err != nil {
		return err
	}
	number, _ := tok.(json.Number)
	switch p.class {
	case classBool:
		if b, ok := tok.(bool); ok {
			v.SetBool(b)
			return nil
		}
	case classInt:
		if n, err := strconv.ParseInt(string(number), 10, p.typ.Bits()); err == nil {
			v.SetInt(n)
			return nil
		}
	case classUint:
		if n, err := strconv.ParseUint(string(number), 10, p.typ.Bits()); err == nil {
			v.SetUint(n)
			return nil
		}
	case classFloat:
		if f, ok := floatOf(tok, p.typ.Bits()); ok {
			v.SetFloat(f)
			return nil
		}
	case classTime:
		if s, ok := tok.(string); ok {
			*timeIn(v), err = r.zones.parseTime(s)
			return err
		}
	}
	return unexpected(tok, p.expected())
}

var nonFinite = map[string]float64{"NaN": math.NaN(), "Infinity": math.Inf(1), "-Infinity": math.Inf(-1)}

func floatOf(tok json.Token, bits int) (f float64, ok bool) {
	switch tok := tok.(type) {
	case string:
		f, ok = nonFinite[tok]
	case json.Number:
		f, err := strconv.ParseFloat(string(tok), bits)
		return f, err == nil
	}
	return f, ok
}

func (r *jsonReader) complex(p *plan, v reflect.Value) error {
	if err := r.delim('[', p.expected); err != nil {
		return err
	}
	var parts [2]float64
	for i := range parts {
		tok, err := r.token()
		if err != nil {
			return err
		}
		var ok bool
		parts[i], ok = floatOf(tok, p.typ.Bits()/2)
		if !ok {
			return at(fmt.Sprintf("[%d]", i), unexpected(tok, fmt.Sprintf("a number that fits float%d", p.typ.Bits()/2)))
		}
	}
	v.SetComplex(complex(parts[0], parts[1]))
	return r.delim(']', func() string { return "the end of [real, imaginary]" })
}

// bytes reads a string, or a slice or an array of bytes.
func (r *jsonReader) bytes(p *plan, v reflect.Value) (err error) {
	var s string
	encoded := p.class == classBytes
	switch {
	case r.beginsWith(jsonBase64):
		s, err = r.wrappedString(jsonBase64)
		encoded = true
	case r.beginsWith(jsonText) && p.typ == rawMessageType:
		s, err = r.wrappedString(jsonText)
		encoded = false
	default:
		s, err = r.string(p.expected)
	}
	if err == nil && encoded {
		s, err = fromBase64(s)
	}
	switch {
	case err != nil:
		return err
	case p.class == classString:
		v.SetString(s)
	case v.Kind() == reflect.Slice:
		v.SetBytes(append([]byte{}, s...))
	case len(s) != v.Len():
		return fmt.Errorf("found %d bytes, expected %d", len(s), v.Len())
	default:
		copy(v.Bytes(), s)
	}
	return nil
}

// wrappedBase64 reads an object whose only member has the given name, and decodes its value.
func (r *jsonReader) wrappedBase64(name string) (string, error) {
	text, err := r.wrappedString(name)
	if err != nil {
		return "", err
	}
	return fromBase64(text)
}

func fromBase64(s string) (string, error) {
	data, err := base64.StdEncoding.DecodeString(s)
	if err != nil {
		return "", fmt.Errorf("%w: %w", unexpected(s, "base64"), err)
	}
	return string(data), nil
}

func (r *jsonReader) structure(p *plan, v reflect.Value) error {
	fields := jsonFormOf(p).fields
	found := make([]bool, len(fields))
	return r.object(p.expected, func(name string) error {
		i := slices.IndexFunc(fields, func(f *field) bool { return f.name == name })
		switch {
		case name == unknownName && p.unknown != nil:
			return r.unknownBytes(p, v)
		case i < 0:
			return unknownField(name, fields)
		case found[i]:
			return at("."+name, errors.New("found a duplicate field, expected each field at most once"))
		}
		found[i] = true
		if err := r.value(fields[i].plan, fields[i].in(v)); err != nil {
			return at("."+name, err)
		}
		return nil
	})
}

// unknownBytes reads the unknown fields of a protobuf message.
func (r *jsonReader) unknownBytes(p *plan, v reflect.Value) error {
	text, err := r.string(func() string { return "the unknown fields of a protobuf message, in base64" })
	if err == nil {
		text, err = fromBase64(text)
	}
	if err != nil {
		return at("."+unknownName, err)
	}
	return p.setUnknown(v, []byte(text))
}

func unknownField(name string, fields []*field) error {
	if len(fields) == 0 {
		return fmt.Errorf("found the unknown field %s, expected no fields", excerpt(name))
	}
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.name
	}
	return fmt.Errorf("found the unknown field %s, expected one of %s", excerpt(name), strings.Join(names, ", "))
}

func (r *jsonReader) list(p *plan, v reflect.Value) error {
	if err := r.delim('[', p.expected); err != nil {
		return err
	}
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(p.typ, 0, 0))
	}
	n := 0
	for ; r.more(); n++ {
		if v.Kind() == reflect.Slice {
			v.Grow(1)
			v.SetLen(n + 1)
		} else if n == v.Len() {
			return fmt.Errorf("found more than %d elements, expected %s", n, p.expected())
		}
		if err := r.value(p.elem, v.Index(n)); err != nil {
			return at(fmt.Sprintf("[%d]", n), err)
		}
	}
	_, err := r.token()
	if err == nil && n < v.Len() {
		err = fmt.Errorf("found an array of length %d, expected %s", n, p.expected())
	}
	return err
}

func (r *jsonReader) pointer(p *plan, v reflect.Value) error {
	to := reflect.New(p.elem.typ)
	v.Set(to.Convert(p.typ))
	if r.beginsWith(jsonPointer) {
		return r.wrapped(jsonPointer, func() error { return r.value(p.elem, to.Elem()) })
	}
	return r.value(p.elem, to.Elem())
}

var errDuplicateKey = errors.New("found a duplicate key, expected each key at most once")

func (r *jsonReader) mapping(p *plan, v reflect.Value) error {
	v.Set(reflect.MakeMap(p.typ))
	return r.entries(p, func(_ string, key, elem reflect.Value) error {
		before := v.Len()
		v.SetMapIndex(key, elem)
		if v.Len() == before { // 0 and -0 differ only in their encoding
			return errDuplicateKey
		}
		return nil
	})
}

// table leaves the table without an id, so that the next capture writes all its elements as the rows of a new one.
func (r *jsonReader) table(p *plan, v reflect.Value) error {
	t := &Table{}
	err := r.entries(p, func(key string, _, elem reflect.Value) error {
		if len(key) > MaxKey {
			return fmt.Errorf("%w: found a key of %d bytes, expected at most %d", ErrTooLarge, len(key), MaxKey)
		}
		var e encoder
		err := e.value(p.elem, elem)
		t.put(key, e.buf)
		return err
	})
	if t.Len() > 0 {
		*tableIn(v) = t
	}
	return err
}

// entries calls add for each element of a map or a table. It reuses key and elem.
func (r *jsonReader) entries(p *plan, add func(encodedKey string, key, elem reflect.Value) error) error {
	key, elem := reflect.New(p.key.typ).Elem(), reflect.New(p.elem.typ).Elem()
	seen := map[string]bool{}
	return r.object(p.expected, func(name string) error {
		key.SetZero()
		elem.SetZero()
		encoded, err := r.key(p.key, key, name)
		if err == nil && seen[encoded] {
			err = errDuplicateKey
		}
		seen[encoded] = true
		if err == nil {
			err = r.value(p.elem, elem)
		}
		if err == nil {
			err = add(encoded, key, elem)
		}
		if err != nil {
			return at(memberStep(name), err)
		}
		return nil
	})
}

// expected describes the JSON of a type, for errors.
func (p *plan) expected() string {
	var what string
	switch p.class {
	case classBool:
		what = "true or false"
	case classInt:
		limit := int64(math.MaxInt64) >> (64 - p.typ.Bits())
		what = fmt.Sprintf("an integer from %d to %d", ^limit, limit)
	case classUint:
		what = fmt.Sprintf("an integer from 0 to %d", uint64(math.MaxUint64)>>(64-p.typ.Bits()))
	case classFloat:
		what = fmt.Sprintf(`a number that fits float%d, "NaN", "Infinity" or "-Infinity"`, p.typ.Bits())
	case classComplex:
		what = "[real, imaginary]"
	case classString:
		what = "a string"
	case classBytes:
		what = "a base64 string"
		if jsonFormOf(p).marshals() {
			what = `{"` + jsonBase64 + `": ...}`
		}
	case classList:
		what = "an array"
		if p.typ.Kind() == reflect.Array {
			what = fmt.Sprintf("an array of length %d", p.typ.Len())
		}
	case classTime:
		what = expectedTime
	case classOpaque:
		what = fmt.Sprintf(`null or {%q: ...}`, jsonCBOR)
		if p.storedAsWire() {
			what = fmt.Sprintf(`{%q: BASE64}`, jsonWire)
		}
	case classInterface:
		what = fmt.Sprintf(`null or {%q: ..., %q: ...}`, jsonType, jsonValue)
	default:
		what = "an object"
	}
	if jsonFormOf(p).text != nil {
		return fmt.Sprintf("a string with the text of a %v, or %s", p.typ, what)
	}
	return what
}
