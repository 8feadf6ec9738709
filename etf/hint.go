// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"encoding/binary"
	"math"
	"reflect"
	"time"
	"unsafe"

	"github.com/banyan-go/banyan/internal/hint"
)

// This file is the codec's side of package hint. Only messages between Banyan nodes have hints; otherwise Encoder.hints
// and Decoder.hints are nil. Generic terms, errors and the results of MarshalTerm never have any: see Encoder.unhinted.

func needsHints(v any, typed bool) bool {
	e := Encoder{hints: new(hint.Writer), keepsTypes: true}
	if !typed {
		v = new(hint.Plain(v))
	}
	return e.Pointer(v) == nil && (len(e.hints.Bytes()) > 0 || e.packed)
}

// unhinted is term without hints.
func (e *Encoder) unhinted(v any) error {
	if e.hints == nil {
		return e.term(v)
	}
	hints := e.hints
	e.hints = nil
	err := e.term(v)
	e.hints = hints
	return err
}

// hinted consumes a hint for the next term, and reports whether there was one.
func (d *Decoder) hinted(c hint.Code) bool { return d.hints != nil && d.hintedAt(d.pos, c) }

func (d *Decoder) hintedAt(pos int, c hint.Code) bool {
	if d.hints == nil {
		return false
	}
	_, ok := d.hints.Take(pos, c)
	return ok
}

// hintEmpty marks the next term as a slice or map that is empty but not nil, if it is one.
func (e *Encoder) hintEmpty(length int, data unsafe.Pointer) {
	if length == 0 && data != nil && e.hints != nil {
		e.hints.Add(len(e.buf), hint.Empty)
	}
}

// present writes the content of a pointer or an optional field, and marks it if it looks like their absence.
func (e *Encoder) present(elem *plan, p unsafe.Pointer) error {
	if e.hints == nil {
		return elem.enc(e, p)
	}
	start, mark := len(e.buf), e.hints.Mark()
	err := elem.enc(e, p)
	if err == nil && start < len(e.buf) && e.isNilAtom(e.buf[start:]) {
		e.hints.Insert(mark, start, hint.Present)
	}
	return err
}

// optional is present for a field whose tag drops empty values. If this one would have been dropped, it is always
// marked, so that Needed reports the difference.
func (e *Encoder) optional(elem *plan, p unsafe.Pointer, empty func(reflect.Value) bool) error {
	if e.hints == nil || !empty(reflect.NewAt(elem.typ, p).Elem()) {
		return e.present(elem, p)
	}
	e.hints.Add(len(e.buf), hint.Present)
	return elem.enc(e, p)
}

func (e *Encoder) isNilAtom(term []byte) bool {
	switch term[0] {
	case tagAtomCacheRef:
		a := e.atoms.Atoms()[term[1]]
		return a == "nil" || a == "undefined"
	case tagSmallAtomUTF8:
		return string(term[2:]) == "nil" || string(term[2:]) == "undefined"
	}
	return false
}

// absent is skipNil for a pointer or an optional field.
func (d *Decoder) absent() bool { return !d.hinted(hint.Present) && d.skipNil() }

// isExactlyZero reports whether nothing is lost if the addressable v is replaced by the zero value.
func isExactlyZero(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Float32, reflect.Float64:
		return math.Float64bits(v.Float()) == 0
	case reflect.Struct:
		for i := range v.NumField() {
			if !isExactlyZero(v.Field(i)) {
				return false
			}
		}
		return true
	case reflect.Array:
		for i := range v.Len() {
			if !isExactlyZero(v.Index(i)) {
				return false
			}
		}
		return true
	}
	return v.IsZero()
}

// hintLeaves adds the sentinels that errors.Is finds in the error that is written next.
func (e *Encoder) hintLeaves(err error) {
	if e.hints == nil || e.private != nil || errorForm().Leaves == nil {
		return
	}
	if class := errorForm().Leaves(err); class != nil {
		e.hints.AddErrorClass(len(e.buf), class)
	}
}

// withLeaves gives err the sentinels that came with the term at an offset.
func (d *Decoder) withLeaves(at int, err error) error {
	if d.hints == nil || errorForm().SetLeaves == nil {
		return err
	}
	if class, ok := d.hints.Take(at, hint.ErrorClass); ok {
		return errorForm().SetLeaves(err, class)
	}
	return err
}

// goFloat writes a float of a Go type. With hints it may be NaN or infinite.
func (e *Encoder) goFloat(f float64) error {
	if e.hints == nil || e.hints.TermsOnly || !math.IsNaN(f) && !math.IsInf(f, 0) {
		return e.float(f)
	}
	e.hints.Add(len(e.buf), hint.NonFinite)
	e.nonFinite(f)
	return nil
}

// nonFinite writes a float that Skip accepts and Float refuses, so that it cannot be read without its hint.
func (e *Encoder) nonFinite(f float64) {
	e.buf = binary.BigEndian.AppendUint64(append(e.buf, tagNewFloat), math.Float64bits(f))
}

// nonFinite reads what Encoder.nonFinite wrote.
func (d *Decoder) nonFinite() (float64, error) {
	if d.Len() < 9 || d.data[d.pos] != tagNewFloat {
		return 0, d.want("float")
	}
	d.pos += 9
	return math.Float64frombits(binary.BigEndian.Uint64(d.data[d.pos-8:])), nil
}

// hintTimes wraps the plan of time.Time. A time that its term does not represent exactly gets a hint that replaces
// the term. unit is the precision of the term.
func hintTimes(p *plan, unit time.Duration) {
	enc, dec := p.enc, p.dec
	p.enc = func(e *Encoder, p unsafe.Pointer) error {
		start, t := len(e.buf), *(*time.Time)(p)
		err := enc(e, p)
		if e.hints == nil || err == nil && t.Location() == time.UTC && t.Nanosecond()%int(unit) == 0 {
			return err
		}
		if err != nil && e.hints.TermsOnly {
			return err
		}
		e.hints.AddTime(start, t)
		if err != nil { // out of range
			e.buf = e.buf[:start]
			e.nonFinite(math.NaN())
		}
		return nil
	}
	p.dec = func(d *Decoder, p unsafe.Pointer) error {
		if d.hints == nil {
			return dec(d, p)
		}
		payload, ok := d.hints.Take(d.pos, hint.Time)
		if !ok {
			return dec(d, p)
		}
		*(*time.Time)(p), ok = hint.ParseTime(payload)
		if !ok {
			return d.fail(d.pos, "invalid hint for a time")
		}
		return d.Skip()
	}
}

// timeUnits is the precision of a time with each option.
var timeUnits = map[string]time.Duration{"": time.Nanosecond, "datetime": time.Second, "us": time.Microsecond,
	"unix": time.Second, "unix_ms": time.Millisecond, "unix_us": time.Microsecond, "unix_ns": time.Nanosecond}

// hintDurations is hintTimes for a time.Duration that is counted in a unit.
func hintDurations(p *plan, unit time.Duration) {
	enc, dec := p.enc, p.dec
	p.enc = func(e *Encoder, p unsafe.Pointer) error {
		if v := *(*time.Duration)(p); e.hints != nil && v%unit != 0 {
			e.hints.AddDuration(len(e.buf), int64(v))
		}
		return enc(e, p)
	}
	p.dec = func(d *Decoder, p unsafe.Pointer) error {
		if d.hints == nil {
			return dec(d, p)
		}
		payload, ok := d.hints.Take(d.pos, hint.Duration)
		if !ok {
			return dec(d, p)
		}
		v, n := binary.Varint(payload)
		if n <= 0 {
			return d.fail(d.pos, "invalid hint for a duration")
		}
		*(*int64)(p) = v
		return d.Skip()
	}
}

// dynamic writes the content of an interface, with a hint of its type unless the generic term has that type.
func (e *Encoder) dynamic(v any) error {
	if e.hints == nil {
		return e.nested(v)
	}
	switch v := v.(type) {
	case nil:
		e.hints.AddType(len(e.buf), nilDescriptor)
		return e.atom("nil")
	case string:
		e.hints.AddType(len(e.buf), stringDescriptor)
		e.String(v)
		return nil
	case float64:
		if !math.IsNaN(v) && !math.IsInf(v, 0) {
			return e.float(v)
		}
	case []byte:
		if v != nil {
			e.Binary(v)
			return nil
		}
	case int, Atom, Tuple, List, Map, PID, Reference, Port, Export, Fun, NativeRecord, ImproperList, Bitstring:
		return e.nested(v)
	}
	if _, ok := v.(error); ok && travelsAsError(reflect.TypeOf(v)) {
		e.hints.AddType(len(e.buf), errorDescriptor)
		e.hintLeaves(v.(error))
		return e.nested(v)
	}
	pl, err := planOf(v)
	if e.private != nil && (err != nil || pl.descriptor() == "" || isSharedPointer(pl.typ)) {
		return encodeErr("a %T in an interface would arrive changed", v)
	}
	if err != nil || pl.descriptor() == "" {
		return e.nested(v)
	}
	if err := e.enter(); err != nil {
		return err
	}
	e.hints.AddType(len(e.buf), pl.descriptor())
	data := (*eface)(unsafe.Pointer(&v)).data
	if pl.direct { // the word is the value, and the plan wants its address
		data = unsafe.Pointer(new(data))
	}
	if err := pl.enc(e, data); err != nil {
		return atType(pl.typ.String(), err)
	}
	e.depth--
	return nil
}

// decDynamic reads the content of an empty interface.
func decDynamic(d *Decoder, p unsafe.Pointer) error {
	v, ok, err := d.dynamic(anyType)
	if !ok {
		return decAny(d, p)
	}
	*(*any)(p) = v
	return err
}

// dynamic reads the content of an interface of type iface by its hint. If ok is false it has read nothing: there is no
// hint, or this program has no such type.
func (d *Decoder) dynamic(iface reflect.Type) (v any, ok bool, err error) {
	if d.hints == nil {
		return nil, false, nil
	}
	descriptor, ok := d.hints.Take(d.pos, hint.Type)
	switch {
	case !ok:
		return nil, false, nil
	case string(descriptor) == nilDescriptor:
		return nil, true, d.Skip()
	case string(descriptor) == stringDescriptor && iface == anyType:
		var s string
		err := decString(d, unsafe.Pointer(&s))
		return s, true, err
	}
	pl, err := describedPlan(descriptor)
	if err != nil {
		return nil, true, d.fail(d.pos, "%v", err)
	}
	if d.nesting > 0 && (pl == nil || !pl.typ.Implements(iface) || pl.descriptor() != string(descriptor)) {
		return nil, true, d.fail(d.pos, "this program lacks the type of a value in an interface")
	}
	if pl == nil || !pl.typ.Implements(iface) {
		return nil, false, nil
	}
	if err := d.enter(); err != nil {
		return nil, true, err
	}
	to := reflect.New(pl.typ)
	if err := pl.dec(d, to.UnsafePointer()); err != nil {
		return nil, true, atType(pl.typ.String(), err)
	}
	d.depth--
	return to.Elem().Interface(), true, nil
}
