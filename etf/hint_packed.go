// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"encoding/binary"
	"errors"

	"github.com/banyan-go/banyan/internal/hint"
)

// Hints do not reach into generic terms, but Erlang's protocols put values there: the arguments of a spawn or of rpc
// are a list, and a result is part of an exit reason. This file packs such a value into a binary with its hints: the
// length of the hints as a uvarint, the hints, and the term without a version byte.

const packedAtom Atom = "$banyan_packed"

// pack writes v in the form that the receiver takes.
func (e *Encoder) pack(v hint.Packed) error {
	if !e.keepsTypes {
		return e.term(v.Value)
	}
	if v.Binary == nil {
		var err error
		v.Binary, err = marshalPacked(v.Value, true)
		if err != nil {
			return e.term(v.Value) // its error has the path from the outermost term
		}
	}
	e.packed = true
	e.Tuple(2)
	e.Atom(packedAtom)
	e.Binary(v.Binary)
	return nil
}

func marshalPacked(v any, termsOnly bool) ([]byte, error) {
	f := fieldsEncoders.Get().(*fieldsEncoder)
	defer f.release()
	f.hints.TermsOnly = termsOnly
	defer func() { f.hints.TermsOnly = false }()
	f.enc.hints, f.enc.Banyan = &f.hints, true
	err := f.enc.dynamic(v)
	if err == nil {
		err = f.enc.err
	}
	if err != nil {
		return nil, outermost(err)
	}
	hints := f.hints.Bytes()
	data := make([]byte, 0, binary.MaxVarintLen32+len(hints)+len(f.enc.buf))
	data = binary.AppendUvarint(data, uint64(len(hints)))
	return append(append(data, hints...), f.enc.buf...), nil
}

func unmarshalPacked(data []byte, into, env any) error {
	size, n := binary.Uvarint(data)
	if n <= 0 || size > uint64(len(data)-n) {
		return errors.New("invalid length of a list of hints")
	}
	list, term := data[n:][:size], data[n:][size:]
	f := fieldsDecoders.Get().(*fieldsDecoder)
	defer f.release()
	if err := f.hints.Reset(list, 0, len(term)); err != nil {
		return err
	}
	d := &f.dec
	d.Reset(term, nil, Limits{MaxElems: len(data)})
	d.Env, d.hints, d.nesting = env, &f.hints, 0
	d.fromGo = true
	err := d.Into(into)
	if err == nil {
		err = d.end()
	}
	if e, ok := err.(*Error); ok {
		e.Offset = -1 // it is no offset in a message
	}
	return err
}

// copyWithHints stores v in what into points to, as if it had been sent to another Banyan node.
func copyWithHints(v, into, env any) error {
	if isTerm(v) {
		return FromTerm(v, into, env)
	}
	data, err := marshalPacked(v, false)
	if err != nil {
		return err
	}
	return unmarshalPacked(data, into, env)
}

// Pack returns v as an element of a generic term that keeps its type between Banyan nodes. It does not copy v.
func (internals) Pack(v any) any {
	if _, packed := v.(hint.Packed); packed || isTerm(v) {
		return v
	}
	return hint.Packed{Value: v}
}

// PackEncoded is Pack, except that it encodes v at once. term is what a receiver gets that does not keep types.
func (internals) PackEncoded(v, term any) (any, error) {
	data, err := marshalPacked(v, true)
	return hint.Packed{Value: term, Binary: data}, err
}

// IsTerm reports whether v needs no packing.
func (internals) IsTerm(v any) bool { return isTerm(v) }

// Unpack stores in what into points to the value of t, which is a hint.Packed or the term that a packed value
// has arrived as. It reports false, and does nothing, if t is an ordinary term.
func (internals) Unpack(t, into, env any) (packed bool, err error) {
	var data []byte
	switch t := t.(type) {
	case hint.Packed:
		data = t.Binary
		if data == nil {
			data, err = marshalPacked(t.Value, true)
		}
		if err != nil {
			return true, err
		}
	case Tuple:
		if len(t) == 2 && t[0] == any(packedAtom) {
			data, _ = t[1].([]byte)
		}
	}
	if data == nil {
		return false, nil
	}
	return true, unmarshalPacked(data, into, env)
}

// Unpacked returns the value of t if it is packed, and otherwise t. A value that does not fit this build's type of
// its name stays a generic term, as a plain message does.
func (i internals) Unpacked(t, env any) any {
	switch t.(type) {
	case hint.Packed, Tuple:
	default:
		return t
	}
	var v any
	packed, err := i.Unpack(t, &v, env)
	if packed && err == nil {
		return v
	}
	var raw rawTerm
	if packed, err := i.Unpack(t, &raw, env); packed && err == nil {
		return raw.term
	}
	return t
}

// rawTerm is decoded as a generic term, in which no map becomes a struct.
type rawTerm struct{ term any }

// UnmarshalTerm implements TermUnmarshaler.
func (r *rawTerm) UnmarshalTerm(t, _ any) error {
	var err error
	r.term, err = TermOf(t)
	return err
}
