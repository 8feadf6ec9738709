// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/banyan-go/banyan/internal/hint"
)

// This file keeps the hints of a value that travels as a binary inside another message. The exact form of such a value
// is the length of its hints as a uvarint, the hints, and the term that they refer to. That term is left out if it
// equals the one without hints, which is always sent.

// MarshalExact encodes what p points to for a receiver whose release is unknown. data is the result of Marshal, and err
// its error. exact is nil if data loses nothing, and may be set despite an error.
func (internals) MarshalExact(p any) (data, exact []byte, err error) {
	var w hint.Writer
	term, err := marshalPointer(p, &w)
	if err != nil || len(w.Bytes()) == 0 {
		return term, nil, err
	}
	exact = append(binary.AppendUvarint(nil, uint64(len(w.Bytes()))), w.Bytes()...)
	data, err = marshalPointer(p, nil)
	if !bytes.Equal(data, term) {
		exact = append(exact, term...)
	}
	return data, exact, err
}

func marshalPointer(p any, w *hint.Writer) ([]byte, error) {
	e := encoders.Get().(*Encoder)
	e.Reset(nil, nil)
	e.hints = w
	e.Version()
	err := e.Pointer(p)
	data := e.buf
	e.Reset(nil, nil)
	encoders.Put(e)
	if err != nil {
		return nil, err
	}
	return data, nil
}

// UnmarshalExact decodes the results of MarshalExact into what p points to. env is the Env of the Decoder.
func (internals) UnmarshalExact(data, exact []byte, p, env any) error {
	var hints *hint.Reader
	if len(exact) > 0 {
		size, n := binary.Uvarint(exact)
		if n <= 0 || size > uint64(len(exact)-n) {
			return errors.New("invalid length of a list of hints")
		}
		list, term := exact[n:][:size], exact[n:][size:]
		if len(term) > 0 {
			data = term
		}
		hints = new(hint.Reader)
		if err := hints.Reset(list, 0, len(data)); err != nil {
			return err
		}
	}
	d := Decoder{Env: env}
	d.Reset(data, nil, DefaultLimits())
	d.hints, d.fromGo = hints, true
	if err := d.Version(); err != nil {
		return err
	}
	return d.Into(p)
}

// Defer copies the remaining input of the Decoder that has hints, so that its next term can be decoded later.
func (internals) Defer(d *Decoder) hint.Deferred {
	later := &Decoder{Env: d.Env}
	later.Reset(slices.Clone(d.Rest()), slices.Clone(d.atoms), d.lim)
	later.hints, later.fromGo = d.hints.Clone(d.pos), d.fromGo
	return later.Into
}
