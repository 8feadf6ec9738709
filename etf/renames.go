// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/renamed"
	"github.com/banyan-go/banyan/internal/typereg"
)

// This file applies the rule of package renamed to a message from another Go node. It runs only for a struct with an
// unknown or a missing key. These are exempt:
//
//   - Terms of Erlang nodes, which may have any keys.
//   - A field with omitempty, whose key is also missing if it is empty, unless a hint.Optional shows that the sender
//     lacks it.
//   - Banyan's own messages, whose changes are made to be compatible.

// maxDifferences bounds each list of a message. Further differences are not compared.
const maxDifferences = 32

// differences are those between one message and its type, without duplicates.
type differences struct {
	unknown []unknownField
	missing []missingField
}

// keyed is what the plans of maps and keyword lists have in common.
type keyed struct {
	typ    reflect.Type
	fields []fieldPlan
	// optional is the payload of its hint.Optional, or "" if it needs none.
	optional string
}

func newKeyed(t reflect.Type, fields []fieldPlan) keyed {
	var keys []string
	for _, f := range fields {
		if f.omit != nil && !typereg.IsOwnMessage(t) {
			keys = append(keys, string(f.key))
		}
	}
	return keyed{t, fields, strings.Join(keys, ",")}
}

// hintOptional is called before the container of s is written.
func (e *Encoder) hintOptional(s *keyed) {
	if s.optional != "" && e.hints != nil {
		e.hints.AddOptional(len(e.buf), s.optional)
	}
}

// optionalKeys returns the hint.Optional of the container that is read next, or nil.
func (d *Decoder) optionalKeys() []byte {
	if d.hints == nil {
		return nil
	}
	keys, _ := d.hints.Take(d.pos, hint.Optional)
	return keys
}

// mayBeOmitted reports whether the sender may have a field although its key is missing.
func (f *fieldPlan) mayBeOmitted(optional []byte) bool {
	if optional == nil {
		return f.omit != nil
	}
	for key := range bytes.SplitSeq(optional, []byte(",")) {
		if string(key) == string(f.key) {
			return true
		}
	}
	return false
}

type unknownField struct {
	in   *keyed
	key  string
	term []byte // aliases the input
}

type missingField struct {
	in    *keyed
	field *fieldPlan
}

// FromGo makes the Decoder refuse fields that look renamed, until it is reset.
func (internals) FromGo(d *Decoder, isGo bool) { d.fromGo = isGo }

// skipUnknown passes over the value of a key that s does not have.
func (d *Decoder) skipUnknown(s *keyed, key string) error {
	d.skipped = true
	start, isZero := d.pos, d.fromGo && d.nextIsZero()
	if err := d.Skip(); err != nil || !d.fromGo || isZero || strings.HasPrefix(key, "__") || typereg.IsOwnMessage(s.typ) {
		return err
	}
	if d.differences == nil {
		d.differences = new(differences)
	}
	all := d.differences
	known := slices.ContainsFunc(all.unknown, func(u unknownField) bool { return u.in == s && u.key == key })
	if known || len(all.unknown) == maxDifferences {
		return nil
	}
	u := unknownField{s, strings.Clone(key), d.data[start:d.pos]}
	all.unknown = append(all.unknown, u)
	for _, m := range all.missing {
		if d.resembles(u, m) {
			return d.failRenamed(start, u, m)
		}
	}
	return nil
}

// noteMissing is called for each field of s whose key is not in the container at start. seen are those that are,
// and optional is the result of optionalKeys.
func (d *Decoder) noteMissing(s *keyed, f *fieldPlan, start int, seen []bool, optional []byte) error {
	if !d.fromGo || f.mayBeOmitted(optional) || typereg.IsOwnMessage(s.typ) {
		return nil
	}
	if d.differences == nil {
		d.differences = new(differences)
	}
	all, m := d.differences, missingField{s, f}
	if len(all.missing) == maxDifferences || slices.Contains(all.missing, m) {
		return nil
	}
	all.missing = append(all.missing, m)
	for _, u := range all.unknown {
		nothingInCommon := u.in == s && !slices.Contains(seen, true)
		if nothingInCommon || d.resembles(u, m) {
			return d.failRenamed(start, u, m)
		}
	}
	return nil
}

func (d *Decoder) failRenamed(at int, u unknownField, m missingField) error {
	reason := fmt.Sprintf("the sender has the field %.80s and lacks %s of %v, which looks like a rename or a move",
		u.key, m.field.key, m.in.typ)
	return &Error{Offset: at, Reason: reason, Err: renamed.ErrField}
}

// nextIsZero reports whether a field that has written the next term is zero or empty.
func (d *Decoder) nextIsZero() bool {
	start := d.pos
	defer d.SetPos(start)
	switch d.Peek() {
	case KindNil:
		return true
	case KindInt:
		n, err := d.Int()
		return err == nil && n == 0
	case KindFloat:
		f, err := d.Float()
		return err == nil && f == 0
	case KindBinary:
		b, err := d.Bytes()
		return err == nil && len(b) == 0
	case KindMap:
		children, err := d.skipHead()
		return err == nil && children == 0
	case KindAtom:
		text, _, err := d.atomText()
		return err == nil && (text == "false" || text == "nil" || text == "undefined" || text == "")
	}
	return false
}

func (d *Decoder) resembles(u unknownField, m missingField) bool {
	value := func() *Decoder {
		v := &Decoder{Env: d.Env, BeforeMethod: d.BeforeMethod}
		v.Reset(u.term, d.atoms, d.lim)
		return v
	}
	kind, now := value().Peek(), m.field.plan.typ
	for now.Kind() == reflect.Pointer && now.Name() == "" {
		now = now.Elem()
	}
	pair := renamed.Pair{
		Unknown: u.key, Missing: string(m.field.key), Was: familyOfKind(kind), Now: familyOfType(now), SameStruct: u.in == m.in,
		Nested: value().holdsKey(m.field.key, renamed.MaxMove) || holdsField(now, u.key, renamed.MaxMove),
	}
	if pair.SameStruct && now.Kind() != reflect.Interface {
		isNumber := now.Kind() >= reflect.Int && now.Kind() <= reflect.Float64
		pair.Fits = isNumber && (kind == KindInt || kind == KindFloat) ||
			m.field.plan.dec(value(), reflect.New(m.field.plan.typ).UnsafePointer()) == nil
	}
	return pair.Likely()
}

// familyOfKind cannot tell the result of a marshaler from a string: both are binaries.
func familyOfKind(k Kind) renamed.Family {
	switch k {
	case KindInt, KindFloat, KindBinary:
		return renamed.Scalar
	case KindList, KindString:
		return renamed.List
	case KindMap:
		return renamed.Map
	}
	return renamed.Other
}

func familyOfType(t reflect.Type) renamed.Family {
	switch {
	case t.Kind() == reflect.Map:
		return renamed.Map
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return renamed.List
	case t.Kind() == reflect.Struct && t != timeType && speaks(t, textMarshalerType):
		return renamed.Opaque
	}
	return renamed.Other
}

// holdsKey reads the next term, and reports whether it is a struct that has a field with this key, or holds one.
func (d *Decoder) holdsKey(key Atom, depth int) bool {
	if depth == 0 || d.Peek() != KindMap {
		_ = d.Skip() // it has been skipped before
		return false
	}
	n, _ := d.MapHeader()
	for range n {
		if d.Peek() != KindAtom {
			_ = d.Skip()
		} else if text, _, _ := d.atomText(); text == string(key) {
			return true
		}
		if d.holdsKey(key, depth-1) {
			return true
		}
	}
	return false
}

// holdsField is holdsKey for a type.
func holdsField(t reflect.Type, key string, depth int) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if depth == 0 || t.Kind() != reflect.Struct {
		return false
	}
	for f := range t.Fields() {
		if typereg.Travels(f) && typereg.Accessible(f) && (snake(f.Name) == key || holdsField(f.Type, key, depth-1)) {
			return true
		}
	}
	return false
}
