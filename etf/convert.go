// SPDX-License-Identifier: Apache-2.0

package etf

import "fmt"

// TermOf returns the generic term that v travels as: what decoding it without a Go type would give. The result shares
// nothing with v. Its errors are those of [Marshal].
func TermOf(v any) (any, error) {
	e := encoders.Get().(*Encoder)
	e.Reset(nil, nil)
	err := e.Term(v)
	data := e.buf
	e.Reset(nil, nil)
	encoders.Put(e)
	if err != nil {
		return nil, err
	}
	var t any
	err = readOwn(data, nil, func(d *Decoder) error {
		t, err = d.Term()
		return err
	})
	return t, err
}

// FromTerm stores a generic term, or any value that has a mapping, in what into points to: as if t had come over the
// wire, by the same rules and with the same errors, which name the Go field. The result shares nothing with t; but
// within an UnmarshalTerm the parts of its term are handed on to the methods of others as they are, for nobody to
// change. env is handed to [TermUnmarshaler]s, as the Env of a [Decoder]; it may be nil.
func FromTerm(t any, into any, env any) error {
	if done, err := passOn(t, into, env); done {
		return err
	}
	return copyInto(t, env, func(d *Decoder) error { return d.Into(into) })
}

// fromTermStrictly is FromTerm, except that a key which is not a field of its struct is an error. It is for
// requests that people write: a key may also be a binary, and nil stands for a nested struct that is missing.
func fromTermStrictly(t, into, env any) error { //lint:any terms
	return copyInto(t, env, func(d *Decoder) error {
		d.strict = true
		return d.Into(into)
	})
}

// copyInto has read take t as if it had come over the wire.
func copyInto(t, env any, read func(*Decoder) error) error {
	e := encoders.Get().(*Encoder)
	e.Reset(nil, nil)
	err := e.Term(t)
	data := e.buf
	e.Reset(nil, nil)
	encoders.Put(e)
	if err != nil {
		return err
	}
	return readOwn(data, env, read)
}

// readOwn reads bytes that were just encoded and that nobody else has. A position in them would tell the caller nothing.
func readOwn(data []byte, env any, read func(*Decoder) error) error {
	d := decoders.Get().(*Decoder)
	d.Owned, d.Env = true, env
	d.Reset(data, nil, Limits{MaxElems: len(data)})
	err := read(d)
	d.Owned, d.Lent, d.Env = false, false, nil
	d.Reset(nil, nil, Limits{})
	decoders.Put(d)
	if e, ok := err.(*Error); ok {
		e.Offset = -1
	}
	return err
}

// genericTerm returns what a decoder that knows no Go types would read of v.
func genericTerm(v any) (t any, err error) { //lint:any terms
	err = copyInto(v, nil, func(d *Decoder) error {
		t, err = d.Term()
		return err
	})
	return t, err
}

// errorText is Format, except that a term which is only a text has no quotes.
func errorText(t any) string { //lint:any a term
	p := printer{style: Strings | Unicode | AllPrintable}
	switch t := t.(type) {
	case []byte:
		if text, _, ok := p.printableBytes(t); ok {
			return text
		}
	case List:
		if text, ok := p.printableList(t); ok && text != "" {
			return text
		}
	case Tuple, Map, ImproperList, Bitstring:
	default: // an atom, a number, or a Go value of this node
		return fmt.Sprint(t)
	}
	return Format(t)
}

func structName(t any) string { //lint:any a term
	m, _ := t.(Map)
	v, _ := m.Get(Atom("__struct__"))
	name, _ := v.(Atom)
	return string(name)
}
