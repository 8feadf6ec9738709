// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/friend"
	rule "github.com/banyan-go/banyan/internal/renamed"
)

// A message is a stored reply, post, job or reminder. Unlike a state it is read once and not written back, and most
// have no recorded schema. So the data itself must show whether a value would be lost:
//
//   - A field that is not stored under its name is matched by its key on the wire. If an etf tag gives it that key,
//     the writer adds a hint, so that the match works in both directions.
//   - Data with only unknown fields, or only missing ones, comes from the other side of a rollout and is accepted.
//   - With both, it is refused if they look like one field that was renamed, retyped or moved.

// hintSeparator is between the stored name of a field and its key on the wire, in the key of a hint. The value of a
// hint is null, which earlier releases take for no field's.
const hintSeparator = "="

// nameOnWire sets wireKey and hint, once f has its name.
func (f *field) nameOnWire() {
	f.wireKey = etfFields.FieldKey(f.name)
	if key, _, _ := strings.Cut(f.decl.Tag.Get("etf"), ","); key != "" && key != "-" && key != f.wireKey {
		f.wireKey, f.hint = key, append(appendString(nil, f.name+hintSeparator+key), itemNull)
	}
}

// UnmarshalWhole is Unmarshal for a message. It refuses data with which a field would wrongly be zero. earlier has the
// schemas that t was checked against, if any: their fields have been judged already.
func (t *Type) UnmarshalWhole(data []byte, v reflect.Value, rules *Rules, earlier []Schema) error {
	d := decoder{rules: rules, audit: &differences{earlier: earlier}}
	if err := t.unmarshal(&d, data, v); err != nil {
		return err
	}
	return d.audit.checkRenames()
}

// UnmarshalEntry is UnmarshalWhole for an entry of a log. It also returns the gaps that a state with this data would
// have. converts says that a Restore method follows, which may fill a field from one that resembles it.
func (t *Type) UnmarshalEntry(data []byte, v reflect.Value, rules *Rules, earlier []Schema, converts bool) ([]Gap, error) {
	d := decoder{rules: rules, audit: &differences{earlier: earlier}}
	if err := t.unmarshal(&d, data, v); err != nil || len(d.audit.missing) == 0 {
		return nil, err
	}
	if err := d.audit.checkRenames(); err != nil && !converts {
		return nil, err
	}
	asState := decoder{rules: rules}
	err := t.unmarshal(&asState, data, reflect.New(v.Type()).Elem())
	return asState.gaps, err
}

func (a *differences) checkRenames() error {
	for _, s := range a.strays {
		for _, m := range a.missing {
			if s.resembles(m) {
				return renamed(s.name, m.field.goPath, m.in.typ)
			}
		}
	}
	return nil
}

func renamed(stored, field string, in reflect.Type) error {
	return fmt.Errorf("it has the field %s and lacks %s of %v, which looks like a rename or a move: restore the old "+
		"field, or tag the new one `place:%[1]q etf:%[4]q`", stored, field, in, etfFields.FieldKey(stored))
}

// differences collects those between a message and its type, without duplicates.
type differences struct {
	earlier []Schema
	strays  []stray
	missing []missing
}

// stray is a stored field that its struct does not have, and that is not zero.
type stray struct {
	in   *plan
	name string
	item []byte
}

type missing struct {
	in    *plan
	field *field
}

// reconcile handles the fields that only the stored struct has, in k, and those that only p has, which are not found.
func (d *decoder) reconcile(p *plan, v reflect.Value, k *kept, found []bool) error {
	var unknown []entry
	hints := map[string]string{}
	for i := 0; k != nil && i < len(k.fields); i++ {
		e := k.fields[i]
		if name, key, ok := strings.Cut(stringOf(e.key), hintSeparator); ok && e.value[0] == itemNull {
			hints[name] = key
		} else {
			unknown = append(unknown, e)
		}
	}
	hasKey := func(name, key string) bool {
		return hints[name] == key || hints[name] == "" && etfFields.FieldKey(name) == key
	}
	for i, f := range p.fields {
		if found[i] {
			continue
		}
		if j := slices.IndexFunc(unknown, func(e entry) bool { return hasKey(stringOf(e.key), f.wireKey) }); j >= 0 {
			if _, err := d.decode(f.plan, f.in(v), unknown[j].value); err != nil {
				return at("."+f.goPath, err)
			}
			found[i], unknown = true, slices.Delete(unknown, j, j+1)
		}
	}
	for i, f := range p.fields {
		if found[i] {
			continue
		}
		for j, other := range p.fields { // may have taken over its stored name
			if found[j] && len(d.audit.earlier) == 0 && !other.in(v).IsZero() &&
				(hasKey(other.name, f.wireKey) && other.wireKey != f.wireKey || mayShadow(p, other, f, found)) {
				return fmt.Errorf("field %s of %v would get the value of %s: store it under another name with a place tag",
					other.goPath, p.typ, f.goPath)
			}
		}
		if m := (missing{p, f}); len(d.audit.missing) < maxGaps && !slices.Contains(d.audit.missing, m) {
			d.audit.missing = append(d.audit.missing, m)
		}
	}
	return d.audit.addStrays(p, unknown, found)
}

// mayShadow reports whether outer shadows the missing field f of an embedded struct that is not new itself.
func mayShadow(p *plan, outer, f *field, found []bool) bool {
	prefix := strings.TrimSuffix(f.goPath, f.decl.Name)
	if prefix == "" || f.name != prefix+outer.name {
		return false
	}
	isNew := false
	for i, sibling := range p.fields {
		if sibling != f && strings.HasPrefix(sibling.goPath, prefix) {
			if found[i] {
				return true
			}
			isNew = true
		}
	}
	return !isNew
}

func (a *differences) addStrays(p *plan, unknown []entry, found []bool) error {
	for _, e := range unknown {
		name := stringOf(e.key)
		if isZeroItem(e.value) || slices.ContainsFunc(a.earlier, func(s Schema) bool { return s.HasField(name) }) {
			continue
		}
		if len(p.fields) > 0 && !slices.Contains(found, true) {
			return renamed(name, p.fields[0].goPath, p.typ)
		}
		for _, f := range p.fields {
			if len(f.index) > 1 && name == strings.TrimSuffix(f.goPath, f.decl.Name)+f.name {
				return fmt.Errorf("field %s of %v would get the value of the field that shadowed it: tag it `place:%q`",
					f.goPath, p.typ, name)
			}
		}
		known := slices.ContainsFunc(a.strays, func(s stray) bool { return s.in == p && s.name == name })
		if !known && len(a.strays) < maxGaps {
			a.strays = append(a.strays, stray{p, name, e.value})
		}
	}
	return nil
}

func isZeroItem(item []byte) bool {
	switch item[0] {
	case majorUint, majorBytes, majorText, majorArray, majorMap, itemFalse, itemNull, itemUndefined, itemAbsent:
		return true
	}
	return string(item) == "\xfa\x00\x00\x00\x00"
}

// resembles applies the rules of checker.renames to stored data.
func (s stray) resembles(m missing) bool {
	was, now := familyOfItem(s.item), family(m.field.plan.pointee().class)
	return rule.Pair{
		Unknown: s.name, Missing: m.field.name, Was: ruleFamilies[was], Now: ruleFamilies[now],
		SameStruct: s.in == m.in, Fits: m.field.plan.fits(was),
		Nested: holdsKey(s.item, m.field.name, rule.MaxMove) || m.field.plan.holdsField(s.name, rule.MaxMove),
	}.Likely()
}

var ruleFamilies = map[class]rule.Family{
	classFloat: rule.Scalar, classString: rule.Scalar, classOpaque: rule.Opaque, classList: rule.List, classMap: rule.Map,
}

// holdsKey reports whether item is a struct that has a field of this name, or holds such a struct.
func holdsKey(item []byte, name string, depth int) bool {
	r := reader{rest: item}
	return depth > 0 && r.major() == majorMap && slices.ContainsFunc(r.entries(), func(e entry) bool {
		return strings.EqualFold(stringOf(e.key), name) || holdsKey(e.value, name, depth-1)
	})
}

func (p *plan) holdsField(name string, depth int) bool {
	return depth > 0 && slices.ContainsFunc(p.pointee().fields, func(f *field) bool {
		return strings.EqualFold(f.name, name) || f.plan.holdsField(name, depth-1)
	})
}

// AsMessage returns s with the names that t has for the fields which it matches by their keys on the wire.
func (t *Type) AsMessage(s Schema) Schema {
	s, _ = ParseSchema(s.Marshal()) // a copy
	s.align(t.plan, func(i int, p *plan, _ location) bool {
		was := s.shapes[i].Fields
		for _, name := range sortedKeys(was) {
			for _, f := range p.fields {
				if _, had := was[f.name]; !had && p.fieldNamed(name) == nil && etfFields.FieldKey(name) == f.wireKey {
					was[f.name] = was[name]
					delete(was, name)
					break
				}
			}
		}
		return true
	})
	return s
}

// UnmarshalTermWhole is UnmarshalWhole for a message whose type only package etf can encode. ptr points to it.
func UnmarshalTermWhole(data []byte, ptr reflect.Value) error {
	if err := etf.Unmarshal(data, ptr.Interface()); err != nil {
		return err
	}
	again, _ := etf.Marshal(ptr.Interface()) // without it there is nothing to compare
	stored, _, _ := etf.DecodeTerm(data, etf.DefaultLimits())
	read, _, _ := etf.DecodeTerm(again, etf.DefaultLimits())
	return compareTerms(stored, read)
}

func compareTerms(stored, read any) error {
	var was, now []any
	switch stored := stored.(type) {
	case etf.List:
		was = stored
		now, _ = read.(etf.List)
	case etf.Tuple:
		was = stored
		now, _ = read.(etf.Tuple)
	case etf.Map:
		read, _ := read.(etf.Map)
		if len(stored) > maxGaps { // it is no struct
			return nil
		}
		index := func(m etf.Map, key any) int {
			for i, e := range m {
				if etf.Equal(e.Key, key) {
					return i
				}
			}
			return -1
		}
		for _, e := range stored {
			if i := index(read, e.Key); i >= 0 {
				was, now = append(was, e.Value), append(now, read[i].Value)
				continue
			}
			for _, f := range read {
				old, name := etf.Format(e.Key), etf.Format(f.Key)
				if index(stored, f.Key) < 0 && (reflect.TypeOf(e.Value) == reflect.TypeOf(f.Value) || similarNames(old, name)) {
					return fmt.Errorf("it has the key %s and lacks %s, which looks like a rename: tag the field `etf:%[1]q`", old, name)
				}
			}
		}
	}
	for i := range min(len(was), len(now)) {
		if err := compareTerms(was[i], now[i]); err != nil {
			return err
		}
	}
	return nil
}

var etfFields = friend.Of[etf.Encoder]()
