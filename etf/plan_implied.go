// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"encoding"
	"maps"
	"math/big"
	"reflect"
	"unsafe"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/protomsg"
	"github.com/banyan-go/banyan/internal/typereg"
)

// implied makes the plan of a struct that is not registered itself but is part of a registered type. It travels as a
// map of its fields, or by its marshalers if the fields cannot travel. Fields come first so that adding a method to a
// type does not change its form.
func (c *compiler) implied(p *plan, path string) error {
	p.unnamed = true
	if protomsg.Is(p.typ) {
		protobufPlan(p)
		return nil
	}
	codec := byteCodecOf(p.typ)
	if codec == nil {
		return c.structAs(p, path, typereg.Map, "")
	}
	before := maps.Clone(c.seen)
	if c.structAs(p, path, typereg.Map, "") != nil {
		c.seen = before // plans made on the way may refer to the one that failed
		codec.fill(p)
		hintFields(p, codec)
	}
	return nil
}

// The interfaces of encoding/json, which this package does not import for them.
type (
	jsonMarshaler   interface{ MarshalJSON() ([]byte, error) }
	jsonUnmarshaler interface{ UnmarshalJSON([]byte) error }
)

var (
	binaryMarshalerType   = reflect.TypeFor[encoding.BinaryMarshaler]()
	binaryUnmarshalerType = reflect.TypeFor[encoding.BinaryUnmarshaler]()
	jsonMarshalerType     = reflect.TypeFor[jsonMarshaler]()
	jsonUnmarshalerType   = reflect.TypeFor[jsonUnmarshaler]()
)

// byteCodec is a pair of methods that convert a value to bytes and back. The functions take a pointer to the value.
type byteCodec struct {
	marshaler, unmarshaler     reflect.Type
	marshalName, unmarshalName string
	marshal                    func(reflect.Value) ([]byte, error)
	unmarshal                  func(reflect.Value, []byte) error
}

func newByteCodec[M, U any](marshalName, unmarshalName string, marshal func(M) ([]byte, error),
	unmarshal func(U, []byte) error) *byteCodec {
	return &byteCodec{
		marshaler: reflect.TypeFor[M](), unmarshaler: reflect.TypeFor[U](),
		marshalName: marshalName, unmarshalName: unmarshalName,
		marshal: func(v reflect.Value) (data []byte, err error) {
			defer guard.Catch(&err, "it")
			return marshal(v.Interface().(M))
		},
		unmarshal: func(v reflect.Value, data []byte) (err error) {
			defer guard.Catch(&err, "it")
			return unmarshal(v.Interface().(U), data)
		},
	}
}

var (
	textCodec = newByteCodec("MarshalText", "UnmarshalText",
		encoding.TextMarshaler.MarshalText, encoding.TextUnmarshaler.UnmarshalText)
	binaryCodec = newByteCodec("MarshalBinary", "UnmarshalBinary",
		encoding.BinaryMarshaler.MarshalBinary, encoding.BinaryUnmarshaler.UnmarshalBinary)
	jsonCodec = newByteCodec("MarshalJSON", "UnmarshalJSON", jsonMarshaler.MarshalJSON, jsonUnmarshaler.UnmarshalJSON)
	// byteCodecs is in order of preference, which is part of the wire format.
	byteCodecs = []*byteCodec{textCodec, binaryCodec, jsonCodec}
	// bigFloatCodec keeps the precision, which the text of a big.Float does not.
	bigFloatCodec = newByteCodec("GobEncode", "GobDecode", (*big.Float).GobEncode, (*big.Float).GobDecode)
)

// byteCodecOf returns nil if the struct t declares no pair of marshalers.
func byteCodecOf(t reflect.Type) *byteCodec {
	if t == reflect.TypeFor[big.Float]() {
		return bigFloatCodec
	}
	for _, c := range byteCodecs {
		if declares(t, c.marshaler) && declares(t, c.unmarshaler) {
			return c
		}
	}
	return nil
}

// declares reports whether the struct t has a method of its own. A promoted method would drop the other fields.
func declares(t, method reflect.Type) bool {
	if !reflect.PointerTo(t).Implements(method) {
		return false
	}
	for f := range t.Fields() {
		if f.Anonymous && (f.Type.Implements(method) || reflect.PointerTo(f.Type).Implements(method)) {
			return isOwn(t, method)
		}
	}
	return true
}

// fill makes p the plan of a type that travels as a binary.
func (c *byteCodec) fill(p *plan) {
	t := p.typ
	p.enc = func(e *Encoder, p unsafe.Pointer) error {
		data, err := c.marshal(reflect.NewAt(t, p))
		if err != nil {
			return &Error{Offset: -1, Reason: c.marshalName, Err: err}
		}
		e.Binary(data)
		return nil
	}
	p.dec = func(d *Decoder, p unsafe.Pointer) error {
		start := d.pos
		var data string
		if err := decString(d, unsafe.Pointer(&data)); err != nil {
			return err
		}
		if d.BeforeMethod != nil {
			d.BeforeMethod()
		}
		v := reflect.NewAt(t, p)
		v.Elem().SetZero()
		if err := c.unmarshal(v, []byte(data)); err != nil {
			return &Error{Offset: start, Reason: c.unmarshalName, Err: err}
		}
		return nil
	}
}

// requireName fails for a value in an interface with methods whose type is only implied: no name would travel with it,
// so the receiver could not choose a Go type.
func requireName(v reflect.Value) error {
	p, err := planOf(v.Interface())
	if err != nil || p.asError {
		return nil // the encoder reports err, or writes {error, Reason}
	}
	if p.elem != nil {
		p = p.elem
	}
	if p.unnamed {
		return encodeErr("type %s is not registered: call banyan.RegisterType[%s]() to send it in an interface", p.typ, p.typ)
	}
	return nil
}
