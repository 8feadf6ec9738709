// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan/internal/protomsg"
)

// Tracker follows one state from capture to capture. After New, call Load if something is stored, and then Begin.
// After an error of Capture, call RollBack or discard the state.
type Tracker struct {
	typ   *Type
	state reflect.Value
	rules *Rules
	// Tuples lets a state be stored as Erlang terms if only they fit: see legacy. Set it before Begin.
	Tuples bool
	// Lazy says that changes are acknowledged before they are captured: see Accept. Set it before Begin.
	Lazy bool

	// As of Begin or the last capture.
	known  []byte   // the encoding of the known fields, with placeholders for tables
	kept   *kept    // parallel to known
	tables []*Table // parallel to typ.tables; an element may be nil

	accepted acceptance // with Lazy
}

// New returns a tracker of what ptr points to.
func (t *Type) New(ptr reflect.Value, rules *Rules) *Tracker {
	return &Tracker{typ: t, state: ptr.Elem(), rules: rules}
}

// CheckHidden returns an error for each hidden field in which the constructor seems to have put a dependency, as a
// program of an earlier release could. Call it before Load.
func (t *Tracker) CheckHidden() (all error) {
	for _, f := range t.typ.plan.fields {
		if !f.hidden {
			continue
		}
		v := f.in(t.state)
		err := new(encoder).value(f.plan, v)
		if err == nil && !f.decl.IsExported() && !v.IsNil() && !isEmpty(f.plan.elem, v.Elem()) {
			err = errors.New("it is not saved, because the constructor may share it: to save it, embed it by value or " +
				"name it with a place tag; to confirm, tag it `place:\"-\"`")
		}
		if err != nil {
			all = errors.Join(all, at("."+f.goPath, err))
		}
	}
	return all
}

// Loaded describes stored data.
type Loaded struct {
	Differs bool // it lacks a field of this build, or convert has changed the state
	Drops   bool // it has a field that this build drops
	Gaps    []Gap
}

// Load decodes a stored state, as Expand returns it. Then it calls convert, unless that is nil, with a copy of the data
// in which tuples have been given names.
func (t *Tracker) Load(data []byte, convert func([]byte) error) (Loaded, error) {
	item, err := itemOf(t.typ.plan, data, t.rules)
	if err != nil {
		return Loaded{}, err
	}
	d := decoder{rules: t.rules}
	t.kept, err = t.typ.read(&d, item, t.state)
	if err != nil {
		return Loaded{}, err
	}
	loaded := Loaded{d.missing, d.drops, d.gaps}
	if convert == nil {
		return loaded, nil
	}
	before, err := t.encode()
	if err == nil {
		err = convert(append([]byte(magic), item...))
	}
	if err != nil {
		return Loaded{}, err
	}
	after, err := t.encode()
	if err != nil {
		return Loaded{}, err
	}
	var c carrier
	root := c.root()
	c.pair(node{t.typ.plan, before, t.kept}, node{t.typ.plan, after, nil}, root, stateKey)
	if err := c.finish(); err != nil {
		return Loaded{}, err
	}
	t.kept, loaded.Differs = root.child(stateKey), loaded.Differs || !bytes.Equal(before, after)
	return loaded, nil
}

// stateKey is the key of the state among the results of a carrier.
const stateKey = ""

// Begin takes the current state as the one that later changes are compared with.
func (t *Tracker) Begin() (err error) {
	t.tables = make([]*Table, len(t.typ.tables))
	for i := range t.tables {
		slot := t.slot(i)
		if *slot != nil && ((*slot).id == 0 && (*slot).unsaved == nil || slices.Contains(t.tables, *slot) || t.hasID((*slot).id)) {
			*slot = (*slot).detached() // a constructor may give all its states the same one
		}
		t.tables[i] = *slot
		if *slot != nil && (*slot).err != nil {
			return at("."+pathName(t.typ.tables[i]), (*slot).err)
		}
	}
	t.known, err = t.encode()
	if err != nil {
		return err
	}
	t.kept, err = t.carry(t.known, t.tables) // for the elements that Restore has set
	if err != nil {
		return err
	}
	for _, table := range t.tables {
		if table != nil {
			for key := range table.undo {
				table.markUnsaved(key)
			}
			table.undo = nil
		}
	}
	return t.resetAccepted()
}

func (t *Tracker) hasID(id uint64) bool {
	return slices.ContainsFunc(t.tables, func(table *Table) bool { return table != nil && table.id == id && id != 0 })
}

func (t *Tracker) slot(i int) **Table { return tableIn(t.partAt(t.typ.tables[i])) }

func (t *Tracker) partAt(path []*field) reflect.Value {
	v := t.state
	for _, f := range path {
		v = f.in(v)
	}
	return v
}

func (t *Tracker) newEncoder(limit int) encoder {
	buf := make([]byte, 0, len(t.known)+len(t.known)/8+16)
	return encoder{buf: buf, limit: limit}
}

func (t *Tracker) encode() ([]byte, error) {
	e := t.newEncoder(0)
	err := e.value(t.typ.plan, t.state)
	return e.buf, err
}

// Fingerprint returns bytes that differ after the state has changed. They are equal for equal states whose tables are
// empty and that have no unknown fields.
func (t *Tracker) Fingerprint() ([]byte, error) {
	b, err := t.encode()
	for i := range t.typ.tables {
		if table := *t.slot(i); table.Len() > 0 {
			b = fmt.Appendln(b, i, table.id, table.Len(), len(table.unsaved), table.edits)
		}
	}
	if t.kept != nil {
		b = append(b, itemUndefined)
	}
	return b, err
}

// Empty reports whether all saved fields are zero, or have no elements.
func (t *Tracker) Empty() bool { return isEmpty(t.typ.plan, t.state) }

func isEmpty(p *plan, v reflect.Value) bool {
	switch {
	case p.class == classTable:
		return (*tableIn(v)).Len() == 0
	case p.class == classStruct:
		unknown, _ := p.unknownBytes(v) // the capture reports an error
		return len(unknown) == 0 && !slices.ContainsFunc(p.fields, func(f *field) bool { return !isEmpty(f.plan, f.in(v)) })
	case p.protobuf: // its caches do not count
		return protomsg.Size(v.Addr()) == 0
	case v.Kind() == reflect.Map || v.Kind() == reflect.Slice:
		return v.Len() == 0
	}
	return v.IsZero()
}

// RollBack restores the state of the last capture. Fields that have not changed keep their identity.
func (t *Tracker) RollBack() error {
	for i, table := range t.tables {
		table.rollBack()
		*t.slot(i) = table
	}
	var e encoder
	if err := t.rollBack(&e, t.typ.plan, t.state, t.known); err != nil {
		return err
	}
	return t.resetAccepted()
}

func (t *Tracker) rollBack(e *encoder, p *plan, v reflect.Value, known []byte) error {
	if p.class == classStruct {
		r := reader{rest: known}
		entries, unknown := r.fieldEntries(p)
		p.clearUnknown(v)
		if unknown != nil {
			p.unknown[0].in(v).SetBytes(bytes.Clone(unknown))
		}
		for i, was := range entries {
			if err := t.rollBack(e, p.fields[i].plan, p.fields[i].in(v), was.value); err != nil {
				return err
			}
		}
		return nil
	}
	*e = encoder{buf: e.buf[:0], limit: len(known)} // what is longer has changed
	if p.class == classTable || e.value(p, v) == nil && bytes.Equal(e.buf, known) {
		return nil
	}
	_, err := new(decoder).decode(p, v, known)
	return err
}

// Largest returns the name and the encoded size of the largest field that is not a place.Map.
func (t *Tracker) Largest() (name string, size int) {
	if p := t.typ.plan; p.class == classStruct {
		r := reader{rest: t.known}
		entries, _ := r.fieldEntries(p)
		for i, e := range entries {
			if len(e.value) > size {
				name, size = p.fields[i].goPath, len(e.value)
			}
		}
	}
	return name, size
}

// Size returns how many bytes each turn that may write encodes.
func (t *Tracker) Size() int { return len(t.known) }
