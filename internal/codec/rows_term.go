// SPDX-License-Identifier: Apache-2.0

package codec

// Below database version 4, the rows of a table are Erlang terms, and 116a1a9d records no schemas.

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/typereg"
)

// hasTerm reports whether package etf accepts the type.
func (t *Type) hasTerm() bool {
	_, err := etf.Marshal(reflect.Zero(t.plan.typ).Interface())
	return err == nil
}

// hasStoredNames reports whether a place tag names a field whose key in a term follows from its Go name.
func (t *Type) hasStoredNames() (found bool) {
	t.walk(func(p *plan, _ string) {
		for _, f := range p.fields {
			key, _, _ := strings.Cut(f.decl.Tag.Get("etf"), ",")
			found = found || key == "" && storedName(f.decl) != f.decl.Name
		}
	})
	return found
}

// Direct reports whether Decode reads a term of this build just as package etf does.
func (r *Rows) Direct() bool { return r.direct }

// CheckTerms returns why the type does not fit a sample of the rows of a table that has no history, or nil. The rows
// may be of any earlier type, so one that has all fields shows that this type has been in use.
func (r *Rows) CheckTerms(sample [][]byte) error {
	if len(sample) == 0 {
		return nil
	}
	if err := r.typ.checkExcluded(); err != nil {
		return err
	}
	var unreadable, suspect error
	readable := false
	for _, data := range sample {
		if _, err := r.Decode(data, reflect.New(r.typ.plan.typ).Interface()); err != nil {
			unreadable = err
			continue
		}
		readable = true
		d := decoder{rules: r.rules, audit: &differences{}}
		err := r.typ.unmarshal(&d, data, reflect.New(r.typ.plan.typ).Elem())
		if len(d.audit.missing) == 0 {
			return nil
		}
		if err == nil {
			err = d.audit.checkRenames()
		}
		if err != nil {
			suspect = fmt.Errorf("%w; if the old values are not needed, declare db.DropFields with that field's path", err)
		}
	}
	if !readable {
		return fmt.Errorf("%w: keep the old type, or %s", unreadable, remedyConvert)
	}
	return suspect
}

// checkExcluded returns an error for each field that terms have, and this package does not store.
func (t *Type) checkExcluded() (all error) {
	t.walk(func(p *plan, path string) {
		if p.class != classStruct {
			return
		}
		for _, f := range reflect.VisibleFields(p.typ) {
			if f.IsExported() && f.Tag.Get("place") == "-" && typereg.Travels(f) {
				all = errors.Join(all, at(path+"."+f.Name, errors.New("the rows have it, and its tag `place:\"-\"` would "+
					"discard it: remove that tag, or add `etf:\"-\"` to confirm")))
			}
		}
	})
	return all
}

// CheckKeys returns an error if the type would write a field under another key than a sampled term has. The builds
// that run alongside would read it as zero.
func (r *Rows) CheckKeys(sample [][]byte) error {
	for _, data := range sample {
		byName, byKey := reflect.New(r.typ.plan.typ), reflect.New(r.typ.plan.typ)
		if _, err := r.Decode(data, byName.Interface()); err != nil || etf.Unmarshal(data, byKey.Interface()) != nil {
			continue
		}
		want, _ := Content(byName.Elem(), true) // after an error, both are equally incomplete
		if got, _ := Content(byKey.Elem(), true); !bytes.Equal(got, want) {
			return errors.New("a field has another name or position than in the rows, which are Erlang terms: give a " +
				"renamed field an etf tag with its old key, and keep the order of fields")
		}
	}
	return nil
}

// KeepInTerm adds the unknown fields of the row old to term, which is the Erlang term of the addressable v. It reports
// false if the term has no place for them.
func (r *Rows) KeepInTerm(term []byte, v reflect.Value, old []byte) (_ []byte, ok bool, _ error) {
	now, err := r.known(term, v)
	if err != nil {
		return nil, false, err
	}
	k, err := r.carry(old, now)
	if err != nil || k == nil {
		return term, true, err
	}
	tree, _, err := etf.DecodeTerm(term, etf.Limits{})
	if err != nil {
		return nil, false, err
	}
	tree, ok = r.graft(tree, node{r.typ.plan, now, k})
	if !ok {
		return nil, false, nil
	}
	term, err = etf.Marshal(tree)
	return term, true, err
}

// known returns the encoding of what a term reads back as, which is what the old row has to be compared with.
func (r *Rows) known(term []byte, v reflect.Value) ([]byte, error) {
	back := reflect.New(v.Type())
	if _, err := r.Decode(term, back.Interface()); err != nil {
		return nil, err
	}
	e := encoder{lossy: true}
	err := e.value(r.typ.plan, back.Elem())
	return e.buf, err
}

// graft adds the unknown fields of n to its term. Only a struct that is a map takes them.
func (r *Rows) graft(term any, n node) (_ any, ok bool) {
	if n.kept == nil {
		return term, true
	}
	p, keys, children := n.open()
	for i, child := range children {
		if child.kept == nil {
			continue
		}
		part := partOf(term, p, i, keys[i])
		if part == nil {
			return nil, false
		}
		*part, ok = r.graft(*part, child)
		if !ok {
			return nil, false
		}
	}
	if len(n.kept.fields) == 0 {
		return term, true
	}
	pairs, ok := term.(etf.Map)
	if !ok {
		return nil, false
	}
	for _, e := range n.kept.fields {
		item := reader{rest: e.value}
		if !item.acceptTag(tagTerm) {
			return nil, false
		}
		value, err := termReader(item.bytes()).Term()
		if err != nil {
			return nil, false
		}
		key := stringOf(e.key)
		if slices.Contains(slices.Concat(r.rules.ordersOf(p)...), key) { // see memberByKey
			key = etfFields.FieldKey(key)
		}
		pairs = append(pairs, etf.Pair{Key: etf.Atom(key), Value: value})
	}
	return pairs, true
}

// partOf finds the child i of a node in its term. key is that of the child in a kept tree. The result may be nil.
func partOf(term any, p *plan, i int, key string) *any {
	switch term := term.(type) {
	case etf.List:
		if p.class == classList && i < len(term) {
			return &term[i]
		}
	case etf.Tuple:
		if p.class == classStruct {
			order := tupleOrder(p.typ)
			if j := slices.Index(order, p.fields[i].name); j >= 0 && len(term) >= len(order) {
				return &term[len(term)-len(order)+j] // a record begins with its name
			}
		}
	case etf.Map:
		for j, pair := range term {
			if p.class == classStruct && pair.Key == etf.Atom(p.fields[i].wireKey) {
				return &term[j].Value
			}
			if p.class == classMap && encodedKey(pair.Key, p.key) == key {
				return &term[j].Value
			}
		}
	}
	return nil
}

// encodedKey returns the encoding of a map's key that is given as a term, or "".
func encodedKey(term any, p *plan) string {
	key := reflect.New(p.typ)
	var e encoder
	if etf.FromTerm(term, key.Interface(), nil) != nil || e.value(p, key.Elem()) != nil {
		return ""
	}
	return string(e.buf)
}
