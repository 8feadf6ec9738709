// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"bytes"
	"reflect"
	"sync"
	"unsafe"

	"github.com/banyan-go/banyan/internal/hint"
)

// A struct that travels as the result of its marshaler loses whatever that method omits or rounds. This file adds a
// hint with the struct's fields, and plan_private.go decides which. The term is unchanged, and the receiver gives it to
// the unmarshaler unless all of these hold:
//
//  1. Its type has the same layout as the sender's.
//  2. It can decode the fields, and has the exact type of every value in an interface.
//  3. The value that it has built marshals to the same term. This detects fields that have another meaning on this
//     node, such as an index into a table of the process.

// maxFieldsNesting limits how many Fields hints are within each other. They nest only through interfaces.
const maxFieldsNesting = 16

// hintFields wraps the plan of a struct that travels as a binary, which codec writes.
func hintFields(p *plan, codec *byteCodec) {
	t, enc, dec := p.typ, p.enc, p.dec
	forms := sync.OnceValue(func() []*privateForm { return privateForms(t, codec) })
	p.enc = func(e *Encoder, p unsafe.Pointer) error {
		start := len(e.buf)
		if err := enc(e, p); err != nil || e.hints == nil {
			return err
		}
		for _, form := range forms() {
			// Only the outermost value falls back: its unmarshaler may have to connect the inner ones.
			if err := e.addFields(start, form, p); err == nil || e.private != nil {
				return err
			}
		}
		return nil
	}
	p.dec = func(d *Decoder, p unsafe.Pointer) error {
		if d.hints == nil {
			return dec(d, p)
		}
		start := d.pos
		payload, ok := d.hints.Take(start, hint.Fields)
		if !ok {
			return dec(d, p)
		}
		layout, hints, term, ok := hint.ParseFields(payload)
		if !ok || d.nesting == maxFieldsNesting {
			return d.fail(start, "invalid hint for the fields of a %s", t)
		}
		marshaled, err := d.Bytes()
		if err != nil {
			return err
		}
		v := reflect.NewAt(t, p)
		for _, form := range forms() {
			if form.layout != layout {
				continue
			}
			v.Elem().SetZero()
			if d.readFields(form, hints, term, p) == nil && d.marshalsTo(codec, v, marshaled, form.unordered) {
				return nil
			}
			v.Elem().SetZero()
		}
		d.pos = start
		return dec(d, p)
	}
}

// privateWalk is the state of encoding the fields of one outermost value.
type privateWalk struct {
	nesting int
	field   *reflect.StructField                    // the innermost unexported field around the current value
	reached map[unsafe.Pointer]*reflect.StructField // the field through which each struct or map was reached
}

// reach fails if two unexported fields lead to the same memory, as the index and the list of an ordered map do.
// Separate copies would not be a valid value.
func (w *privateWalk) reach(p unsafe.Pointer) error {
	if first, ok := w.reached[p]; ok && first != w.field {
		return encodeErr("two fields refer to the same value")
	}
	if w.reached == nil {
		w.reached = map[unsafe.Pointer]*reflect.StructField{}
	}
	w.reached[p] = w.field
	return nil
}

type fieldsEncoder struct {
	enc   Encoder
	hints hint.Writer
	walk  privateWalk
}

type fieldsDecoder struct {
	dec   Decoder
	hints hint.Reader
}

var (
	fieldsEncoders = sync.Pool{New: func() any { return new(fieldsEncoder) }}
	fieldsDecoders = sync.Pool{New: func() any { return new(fieldsDecoder) }}
)

func (f *fieldsEncoder) release() {
	if cap(f.enc.buf) > 64<<10 {
		f.enc.buf = nil
	}
	f.enc.Reset(f.enc.buf[:0], nil)
	f.hints.Reset(0)
	f.enc.private, f.walk = nil, privateWalk{}
	fieldsEncoders.Put(f)
}

func (f *fieldsDecoder) release() {
	f.dec.Reset(nil, nil, Limits{})
	f.dec.Env, f.dec.BeforeMethod = nil, nil
	_ = f.hints.Reset(nil, 0, 0) // releases the message
	fieldsDecoders.Put(f)
}

// addFields adds the hint for the value at p, whose term is at an offset. After an error it has added nothing.
func (e *Encoder) addFields(at int, form *privateForm, p unsafe.Pointer) error {
	f := fieldsEncoders.Get().(*fieldsEncoder)
	defer f.release()
	walk := e.private
	if walk == nil {
		walk = &f.walk
	}
	if walk.nesting == maxFieldsNesting {
		return encodeErr("values with marshalers are nested deeper than %d levels", maxFieldsNesting)
	}
	f.enc.hints = &f.hints
	f.enc.private = walk
	f.enc.depth = e.depth
	f.enc.Banyan = true
	walk.nesting++
	err := form.plan.enc(&f.enc, p)
	walk.nesting--
	if err == nil {
		err = f.enc.err
	}
	if err == nil {
		e.hints.AddFields(at, form.layout, f.hints.Bytes(), f.enc.buf)
	}
	return err
}

// readFields decodes the parts of a Fields hint into the zero value at p. They count against the limits of d.
func (d *Decoder) readFields(form *privateForm, hints, term []byte, p unsafe.Pointer) error {
	f := fieldsDecoders.Get().(*fieldsDecoder)
	defer f.release()
	if err := f.hints.Reset(hints, 0, len(term)); err != nil {
		return err
	}
	inner := &f.dec
	inner.Reset(term, nil, d.lim)
	inner.Env, inner.BeforeMethod, inner.hints = d.Env, d.BeforeMethod, &f.hints
	inner.depth, inner.elems, inner.nesting = d.depth, d.elems, d.nesting+1
	err := form.plan.dec(inner, p)
	d.elems = inner.elems
	if err == nil && inner.Len() > 0 {
		return inner.fail(inner.pos, "bytes after the fields")
	}
	return err
}

// marshalsTo reports whether the value that v points to marshals to want. If unordered is set, the bytes may be in any
// order, because a marshaler may range over a map.
func (d *Decoder) marshalsTo(codec *byteCodec, v reflect.Value, want []byte, unordered bool) bool {
	if d.BeforeMethod != nil {
		d.BeforeMethod()
	}
	got, err := codec.marshal(v)
	if err != nil || len(got) != len(want) {
		return false
	}
	return bytes.Equal(got, want) || unordered && countBytes(got) == countBytes(want)
}

func countBytes(data []byte) (counts [256]int) {
	for _, b := range data {
		counts[b]++
	}
	return counts
}
