// SPDX-License-Identifier: Apache-2.0

package etf

import "encoding/binary"

// NativeRecord is a native record of OTP 29: #Module:Name{Field = Value, ...}. A decoded record encodes to the
// same term. The implementation follows OTP's documentation of the external term format, and has not been tested
// with records from a running OTP 29 node.
type NativeRecord struct {
	Module, Name Atom
	// Flags holds the flags of the record's definition. The lowest bit is set if the record is exported.
	Flags  uint8
	Fields []Atom
	Values []any // one for each of Fields
}

// recordHead is the part of RECORD that has a fixed length: tag, number of fields, flags.
const recordHead = 1 + 4 + 1

// recordSize reads that part.
func (d *Decoder) recordSize() (fields int, flags uint8, err error) {
	if d.Peek() != KindRecord {
		return 0, 0, d.want("native record")
	}
	start := d.pos
	b, err := d.take(recordHead)
	if err != nil {
		return 0, 0, err
	}
	n := int(binary.BigEndian.Uint32(b[1:]))
	if n > d.Len()/2 {
		d.pos = start
		return 0, 0, d.fail(start, "a record says it has %d fields, more than the input can hold", n)
	}
	return n, b[5], nil
}

// record reads a native record.
func (d *Decoder) record() (r NativeRecord, err error) {
	start := d.pos
	n, flags, err := d.recordSize()
	if err != nil {
		return r, err
	}
	r.Flags = flags
	r.Module, err = d.Atom()
	if err != nil {
		return r, err
	}
	r.Name, err = d.Atom()
	if err != nil {
		return r, err
	}
	if err := d.owe(start, n); err != nil {
		return r, err
	}
	r.Fields = make([]Atom, n)
	for i := range r.Fields {
		d.owed--
		r.Fields[i], err = d.Atom()
		if err != nil {
			return r, err
		}
	}
	was := d.resolve
	d.resolve = false // what is in it goes back as it came
	r.Values, err = d.elements(start, n)
	d.resolve = was
	return r, err
}

// record writes a native record.
func (e *Encoder) record(r *NativeRecord) error {
	if len(r.Fields) != len(r.Values) {
		return encodeErr("a record %s of %d fields with %d values", r.Name, len(r.Fields), len(r.Values))
	}
	e.buf = append(e.buf, tagRecord)
	e.buf = binary.BigEndian.AppendUint32(e.buf, uint32(len(r.Fields)))
	e.buf = append(e.buf, r.Flags)
	for _, a := range []Atom{r.Module, r.Name} {
		if err := e.atom(a); err != nil {
			return err
		}
	}
	for _, a := range r.Fields {
		if err := e.atom(a); err != nil {
			return err
		}
	}
	return e.terms(r.Values)
}

// head is all of a record but its values, as a term: for comparisons.
func (r *NativeRecord) head() Tuple {
	t := Tuple{r.Module, r.Name, int(r.Flags)}
	for _, a := range r.Fields {
		t = append(t, a)
	}
	return t
}
