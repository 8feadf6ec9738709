// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"unsafe"
)

const (
	maxDepth = 1 << 17
	// cycleDepth is where the encoder begins to look for cycles.
	cycleDepth = 1000
	// maxEncoded stops a value whose shared parts multiply when it is written as a tree.
	maxEncoded = 256 << 20
)

// ErrTooLarge is place.ErrStateTooLarge.
var ErrTooLarge = errors.New("the state is too large")

// encoder writes the fields that this build knows. Values must be addressable.
type encoder struct {
	buf   []byte
	limit int // of buf, or 0: see limit.go
	depth int
	path  map[visit]bool // references being encoded, below cycleDepth
	// lossy writes a value in an any that is not registered as its Erlang term. Otherwise that is an error. It is for
	// digests, and for data that was stored as terms.
	lossy bool
	// omitZero writes structs as an indefinite map without the fields that are zero. It cannot be decoded.
	omitZero, omitTimes bool
	tables              int // placeholders written
	// compactJSON removes the white space from the JSON of protobuf messages, which varies with the executable.
	compactJSON bool
	// bareErrors omits the leaves of errors, as omitZero does: see error_class.go.
	bareErrors bool

	ancestor *ancestor // with omitZero, the type to write the value as; may be nil
	hints    bool      // see message.go
}

type visit struct {
	at     unsafe.Pointer
	length int
	plan   *plan
}

func (e *encoder) value(p *plan, v reflect.Value) error {
	switch p.class {
	case classBool:
		if v.Bool() {
			e.buf = append(e.buf, itemTrue)
		} else {
			e.buf = append(e.buf, itemFalse)
		}
	case classInt:
		e.buf = appendInt(e.buf, v.Int())
	case classUint:
		e.buf = appendHead(e.buf, majorUint, v.Uint())
	case classFloat:
		e.float(v.Float())
	case classComplex:
		e.buf = appendLen(e.buf, majorArray, 2)
		e.float(real(v.Complex()))
		e.float(imag(v.Complex()))
	case classString:
		s := v.String()
		if e.exceeds(len(s)) {
			return errLimit
		}
		e.buf = appendString(e.buf, s)
	case classTime:
		e.buf = appendTime(e.buf, *timeIn(v))
	case classOpaque:
		return e.opaque(p, v)
	case classTable:
		e.buf = appendLen(appendTag(e.buf, tagTable), majorNegative, e.tables) // a placeholder for the marker
		e.tables++
	case classStruct:
		if e.omitZero {
			return e.sparse(p, v)
		}
		return e.structure(p, v)
	default:
		return e.reference(p, v)
	}
	return nil
}

func (e *encoder) structure(p *plan, v reflect.Value) error {
	var hinted []*field
	if e.hints {
		hinted = p.hinted
	}
	unknown, err := p.unknownBytes(v)
	if err != nil {
		return err
	}
	e.buf = appendLen(e.buf, majorMap, len(p.fields)+len(hinted)+min(len(unknown), 1))
	if len(unknown) > 0 {
		e.buf = append(e.buf, unknownKey...)
		if err := e.byteString(unknown); err != nil {
			return err
		}
	}
	for _, f := range hinted {
		e.buf = append(e.buf, f.hint...)
	}
	for _, f := range p.fields {
		e.buf = append(e.buf, f.key...)
		if err := e.value(f.plan, f.in(v)); err != nil {
			return at("."+f.goPath, err)
		}
	}
	return nil
}

func (e *encoder) sparse(p *plan, v reflect.Value) error {
	e.buf = append(e.buf, majorMap|31)
	fields, a := p.fields, e.ancestor
	if a != nil {
		fields = a.fields(p)
	}
	for _, f := range fields {
		if f.in(v).IsZero() || e.omitTimes && f.plan.class == classTime {
			continue
		}
		if a != nil && a.written != nil && !slices.Contains(*a.written, f) {
			*a.written = append(*a.written, f)
		}
		e.buf = append(e.buf, f.key...)
		if err := e.value(f.plan, f.in(v)); err != nil {
			return at("."+f.goPath, err)
		}
	}
	e.buf = append(e.buf, 0xff)
	return nil
}

// float writes the shorter form if that is exact.
func (e *encoder) float(f float64) {
	switch {
	case f != f:
		e.buf = append(e.buf, headFloat32, 0x7f, 0xc0, 0, 0)
	case float64(float32(f)) == f:
		e.buf = binary.BigEndian.AppendUint32(append(e.buf, headFloat32), math.Float32bits(float32(f)))
	default:
		e.buf = binary.BigEndian.AppendUint64(append(e.buf, headFloat64), math.Float64bits(f))
	}
}

// reference writes what may be nil, or lead back to itself.
func (e *encoder) reference(p *plan, v reflect.Value) (err error) {
	kind := v.Kind()
	switch {
	case kind != reflect.Array && v.IsNil():
		e.buf = append(e.buf, itemNull)
		return nil
	case e.exceeds(0):
		return errLimit
	case len(e.buf) > maxEncoded:
		return fmt.Errorf("%w: it has more than %d MiB", ErrTooLarge, maxEncoded>>20)
	case e.depth == maxDepth:
		return fmt.Errorf("it is nested more than %d levels deep: use a slice", maxDepth)
	case e.depth >= cycleDepth && kind != reflect.Array && kind != reflect.Interface:
		here := visit{at: v.UnsafePointer(), plan: p}
		if kind == reflect.Slice {
			here.length = v.Len()
		}
		if e.path[here] {
			return errors.New("it contains itself: store an id in place of the reference, or tag that field `place:\"-\"`")
		}
		if e.path == nil {
			e.path = map[visit]bool{}
		}
		e.path[here] = true
		defer delete(e.path, here)
	}
	e.depth++
	switch p.class {
	case classBytes:
		err = e.byteString(v.Bytes())
	case classList:
		err = e.list(p, v)
	case classMap:
		err = e.mapping(p, v)
	case classPointer:
		err = e.pointer(p, v)
	default:
		err = e.dynamic(p, v)
	}
	e.depth--
	return err
}

func (e *encoder) byteString(data []byte) error {
	if e.exceeds(len(data)) {
		return errLimit
	}
	e.buf = appendBytes(e.buf, data)
	return nil
}

func (e *encoder) pointer(p *plan, v reflect.Value) error {
	start := len(e.buf)
	if err := e.value(p.elem, v.Elem()); err != nil {
		return err
	}
	if r := (reader{rest: e.buf[start:]}); r.peek() == itemNull || r.acceptTag(tagPointer) || r.acceptTag(tagTerm) {
		e.buf = slices.Insert(e.buf, start, appendTag(nil, tagPointer)...)
	}
	return nil
}

func (e *encoder) list(p *plan, v reflect.Value) error {
	n := v.Len()
	e.buf = appendLen(e.buf, majorArray, n)
	for i := range n {
		if e.exceeds(n - i) { // an element has at least one byte
			return errLimit
		}
		if err := e.value(p.elem, v.Index(i)); err != nil {
			return at(fmt.Sprintf("[%d]", i), err)
		}
	}
	return nil
}

func (e *encoder) mapping(p *plan, v reflect.Value) error {
	type span struct{ key, value, end int } // offsets from start
	e.buf = appendLen(e.buf, majorMap, v.Len())
	if v.Len() == 0 {
		return nil
	}
	if e.exceeds(2 * v.Len()) { // before spans is allocated
		return errLimit
	}
	start, spans := len(e.buf), make([]span, 0, v.Len())
	key, elem := reflect.New(p.key.typ).Elem(), reflect.New(p.elem.typ).Elem()
	for it := v.MapRange(); it.Next(); {
		if e.exceeds(0) {
			return errLimit
		}
		key.SetIterKey(it)
		elem.SetIterValue(it)
		s := span{key: len(e.buf) - start}
		hints := e.hints
		e.hints = false // a key must not have unknown fields
		err := e.value(p.key, key)
		e.hints = hints
		if err != nil {
			return at("[key]", err)
		}
		s.value = len(e.buf) - start
		if err := e.value(p.elem, elem); err != nil {
			return at(keyStep(key), err)
		}
		s.end = len(e.buf) - start
		spans = append(spans, s)
	}
	if len(spans) == 1 {
		return nil
	}
	unsorted := bytes.Clone(e.buf[start:])
	keyOf := func(s span) []byte { return unsorted[s.key:s.value] }
	slices.SortFunc(spans, func(a, b span) int { return bytes.Compare(keyOf(a), keyOf(b)) })
	e.buf = e.buf[:start]
	for i, s := range spans {
		if i > 0 && !e.lossy && bytes.Equal(keyOf(s), keyOf(spans[i-1])) {
			return fmt.Errorf("two of its keys would be equal when they are read back: use strings or numbers in place of %v", p.key.typ)
		}
		e.buf = append(e.buf, unsorted[s.key:s.end]...)
	}
	return nil
}

func keyStep(key reflect.Value) string {
	switch {
	case key.Kind() == reflect.String:
		return fmt.Sprintf("[%.40q]", key.String())
	case key.CanInt(), key.CanUint():
		return fmt.Sprintf("[%v]", key)
	}
	return "[]"
}
