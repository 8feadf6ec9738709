// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/protomsg"
	"github.com/banyan-go/banyan/internal/typereg"
)

// Below database version 2, a state is an Erlang term: a list of {Name, Term} with one element for each exported field,
// where Term is a binary. One more element may have the current encoding, which is then never out of date.
const currentElement = "$cbor"

const termVersion = 131

// IsLegacy reports whether data, a stored state or message, was written by an earlier release.
func IsLegacy(data []byte) bool {
	return len(data) > 0 && data[0] == termVersion && !bytes.Contains(data, []byte(currentElement))
}

// HasFields reports whether data is a state that was saved by its fields.
func HasFields(data []byte) bool {
	_, _, err := unwrap(data)
	return err == nil
}

func termReader(term []byte) *etf.Decoder {
	d := new(etf.Decoder)
	d.Reset(term, nil, etf.Limits{})
	return d
}

// legacyField is an element of a state's list. term has its version byte.
type legacyField struct {
	name string
	term []byte
}

var errForeign = errors.New("the stored data does not consist of fields: if a Snapshot method wrote it, the state needs Restore")

func legacyFields(data []byte) (list []legacyField, err error) {
	var terms etf.List
	if etf.Unmarshal(data, &terms) != nil {
		return nil, errForeign
	}
	for _, t := range terms {
		pair, _ := t.(etf.Tuple)
		if len(pair) != 2 {
			return nil, errForeign
		}
		name, isName := pair[0].([]byte)
		term, isTerm := pair[1].([]byte)
		if !isName || !isTerm || len(term) == 0 {
			return nil, errForeign
		}
		list = append(list, legacyField{string(name), term})
	}
	return list, nil
}

// unwrap returns the CBOR item of a stored state, or else its legacy fields.
func unwrap(data []byte) (item []byte, legacy []legacyField, err error) {
	if item, ok := bytes.CutPrefix(data, []byte(magic)); ok {
		return item, nil, nil
	}
	legacy, err = legacyFields(data)
	if err != nil {
		return nil, nil, err
	}
	for _, f := range legacy {
		if item, ok := bytes.CutPrefix(f.term, []byte(magic)); ok && f.name == currentElement {
			return item, nil, nil
		}
	}
	return nil, legacy, nil
}

// itemOf returns a stored state as a CBOR item for the plan of a root.
func itemOf(p *plan, data []byte, rules *Rules) ([]byte, error) {
	item, legacy, err := unwrap(data)
	if item != nil || err != nil {
		return item, err
	}
	t := transcoder{rules: rules}
	head, n := t.beginStruct(), 0
	for _, f := range legacy {
		t.d = termReader(f.term[1:])
		added, err := t.member(findMember(p.layout, f.name), f.name, true)
		if err != nil {
			return nil, err
		}
		n += added
	}
	t.endStruct(head, n)
	return t.buf, nil
}

// appendLegacy writes the state v as an Erlang term. It returns nil if a field has no term.
func appendLegacy(p *plan, v reflect.Value, k *kept) []byte {
	if !p.root || k != nil && len(k.below) > 0 {
		return nil
	}
	var list etf.List
	for _, m := range p.layout {
		if !m.decl.IsExported() || !typereg.Travels(m.decl) {
			if !m.isEmpty(v) {
				return nil
			}
			continue
		}
		value := v.Field(m.decl.Index[0])
		if m.field != nil && m.field.machine {
			value = m.field.in(v)
		}
		term, err := etf.Marshal(value.Interface())
		if err != nil {
			return nil
		}
		list = append(list, etf.Tuple{storedName(m.decl), term})
	}
	if k != nil {
		for _, e := range k.fields {
			r := reader{rest: e.value}
			if !r.acceptTag(tagTerm) {
				return nil
			}
			list = append(list, etf.Tuple{stringOf(e.key), append([]byte{termVersion}, r.bytes()...)})
		}
	}
	data, _ := etf.Marshal(list) // strings and bytes cannot fail
	return data
}

// isEmpty reports whether nothing would be lost without m, a member of the struct v.
func (m member) isEmpty(v reflect.Value) bool {
	if m.field != nil {
		return isEmpty(m.field.plan, m.field.in(v))
	}
	return !slices.ContainsFunc(m.embedded, func(m member) bool { return !m.isEmpty(v) })
}

// term consumes what follows tagTerm. decl is the field whose tag says how the term represents the value, or nil.
func (d *decoder) term(p *plan, v reflect.Value, decl *reflect.StructField) (*kept, error) {
	term := d.bytes()
	t := transcoder{d: termReader(term), rules: d.rules, depth: d.depth}
	if t.d.Peek() == etf.KindBinary && protomsg.Is(p.typ) && !speaksTerms(p.typ) {
		return nil, byWire.read(v.Addr(), term)
	}
	if !t.isLeaf(p, decl) {
		if err := t.value(p, decl); err != nil {
			return nil, err
		}
		return d.decode(p, v, t.buf)
	}
	if p.class == classTable {
		return nil, fmt.Errorf("the stored value is not a map, so it does not fit %v", p.typ)
	}
	v.SetZero()
	var err error
	if decl != nil && options(decl) != "" {
		err = etfFields.ReadField(*decl, term, v.Addr().UnsafePointer())
	} else {
		err = unmarshalTerm(v.Addr(), term)
	}
	restoreLeaves(v.Addr(), term)
	return nil, err
}
