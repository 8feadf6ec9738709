// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// location is a place in a type.
type location struct {
	path  string // stored names with dots, as Drop takes them
	field bool   // it is the type of that field itself, and not a part of it
	inKey bool
}

func (l location) below(name string) location {
	return location{strings.TrimPrefix(l.path+"."+name, "."), true, l.inKey}
}

// align calls visit for each pair of a shape of s and a plan below root that stand for the same stored data, and
// descends if it returns true. Pointers of the plan that the shape lacks are passed over.
func (s Schema) align(root *plan, visit func(shape int, p *plan, where location) bool) {
	type pair struct {
		shape int
		plan  *plan
		inKey bool
	}
	seen := map[pair]bool{}
	var walk func(i int, p *plan, where location)
	walk = func(i int, p *plan, where location) {
		sh := s.shapes[i]
		if sh.Class != classPointer {
			p = p.pointee()
		}
		if seen[pair{i, p, where.inKey}] || !visit(i, p, where) {
			return
		}
		seen[pair{i, p, where.inKey}] = true
		if family(sh.Class) != family(p.class) {
			return
		}
		if p.key != nil {
			walk(sh.Key, p.key, location{path: where.path, inKey: true})
		}
		if p.elem != nil {
			walk(sh.Elem, p.elem, location{path: where.path, inKey: where.inKey})
		}
		for _, f := range p.named() {
			if j, ok := sh.Fields[f.name]; ok {
				walk(j, f.plan, where.below(f.name))
			}
		}
	}
	walk(0, root, location{})
}

// History is the schemas that a type had in earlier builds.
type History struct {
	// All has those that stored data may have, oldest first.
	All []Schema
	// Recent has those that a rename is measured against.
	Recent []Schema
	// Prefix is what precedes a path in place.Drop.
	Prefix string
}

// Check returns why t cannot take over the data of earlier builds, or nil.
func (t *Type) Check(h History, rules *Rules) error {
	var problems []string
	report := func(path, format string, args ...any) { //lint:any as fmt.Sprintf
		text := "field " + path + " " + fmt.Sprintf(format, args...)
		if path == "" {
			text = "it " + fmt.Sprintf(format, args...)
		}
		if !slices.Contains(problems, text) {
			problems = append(problems, text)
		}
	}
	existed := map[*field]bool{}
	for _, s := range h.All {
		if s.IsSnapshot() {
			continue
		}
		s.align(t.plan, func(i int, p *plan, where location) bool {
			sh := s.shapes[i]
			if !compatible(sh, p, where.inKey) {
				what := "was"
				if !where.field && where.path != "" {
					what = "contains what was"
				}
				report(where.path, "%s %s and is now %v: %s", what, s.describe(i, 0), p.typ, retypeRemedy(sh, p, where, h.Prefix))
				return false
			}
			for _, f := range p.fields {
				_, had := sh.Fields[f.name]
				existed[f] = existed[f] || had
			}
			members := p.members()
			for _, name := range sortedKeys(sh.Fields) {
				has := func(m *field) bool { return m.name == name }
				if p.class == classInterface && p.typ.NumMethod() > 0 && !slices.ContainsFunc(members, has) && !rules.drops(p, name) {
					report(where.path, "may hold the type %q, which is no longer a registered %v: register it by that name, or "+
						"if no stored value has it, declare place.Drop(%q)", name, p.typ, h.Prefix+where.below(name).path)
				}
			}
			return true
		})
	}
	for _, s := range h.Recent {
		removed, added := s.differences(t.plan, rules, existed)
		for _, r := range removed {
			for _, a := range added {
				if advice := s.renameAdvice(r, a); advice != "" {
					report(r.path, "was removed and %s was added, which looks like a rename: %s, or if the old values are "+
						"not needed or Restore converts them, declare place.Drop(%q)", a.path, advice, h.Prefix+r.path)
				}
			}
		}
	}
	var errs []error
	for _, p := range problems {
		errs = append(errs, errors.New(p))
	}
	return errors.Join(errs...)
}

func retypeRemedy(was shape, p *plan, where location, prefix string) string {
	if where.path == "" {
		return "keep its type, or use a new name"
	}
	keep := "keep its type"
	if where.inKey && was.Class == classStruct && p.class == classStruct {
		keep = "keep the fields of its key"
	}
	name := where.path[strings.LastIndex(where.path, ".")+1:]
	return fmt.Sprintf("%s, or store it under a new name with the tag `place:\"%s2\"`, convert the old values in Restore, "+
		"and declare place.Drop(%q)", keep, name, prefix+where.path)
}

// compatible reports whether p reads all values of a shape, leaving aside their parts.
func compatible(was shape, p *plan, inKey bool) bool {
	now := shapeOf(p)
	switch was.Class {
	case classInt, classFloat, classComplex:
		return now.Class == was.Class && now.Bits >= was.Bits
	case classUint:
		return now.Class == classUint && now.Bits >= was.Bits || now.Class == classInt && now.Bits > was.Bits
	case classBytes, classList:
		return now.Class == was.Class && (now.Len == nil || was.Len != nil && *now.Len == *was.Len)
	case classMap:
		return family(now.Class) == classMap
	case classStruct:
		return now.Class == classStruct && (!inKey || len(was.Fields) == len(p.fields) &&
			!slices.ContainsFunc(sortedKeys(was.Fields), func(name string) bool { return p.fieldNamed(name) == nil }))
	case classOpaque: // only the type knows its bytes, so it must be the same one, at most renamed or moved
		return (p.typ.PkgPath() == was.Package || p.typ.Name() == was.Name) &&
			slices.ContainsFunc(marshalersOf(p.typ), func(m marshaler) bool { return m.tag == was.Tag })
	}
	return now.Class == was.Class
}

// difference is a field that only one of two builds has.
type difference struct {
	parent     *plan
	path, name string
	shape      int    // of a removed field
	field      *field // of an added one
}

// differences returns the fields of s that root lacks and does not drop, and those of root that are new.
func (s Schema) differences(root *plan, rules *Rules, existed map[*field]bool) (removed, added []difference) {
	seen := map[*plan]bool{}
	var add func(p *plan, f *field, where location)
	add = func(p *plan, f *field, where location) {
		added = append(added, difference{parent: p, path: where.below(f.name).path, name: f.name, field: f})
		if inner := f.plan.pointee(); !seen[inner] { // a field may have moved into a new struct
			seen[inner] = true
			for _, g := range inner.fields {
				add(inner, g, where.below(f.name))
			}
		}
	}
	s.align(root, func(i int, p *plan, where location) bool {
		sh := s.shapes[i]
		if sh.Class != classStruct || p.class != classStruct {
			return true
		}
		for _, name := range sortedKeys(sh.Fields) {
			if p.fieldNamed(name) == nil && !rules.drops(p, name) {
				removed = append(removed, difference{parent: p, path: where.below(name).path, name: name, shape: sh.Fields[name]})
			}
		}
		for _, f := range p.fields {
			if _, had := sh.Fields[f.name]; !had && !existed[f] {
				add(p, f, where)
			}
		}
		return true
	})
	return removed, added
}

// renameAdvice says how to keep the data if a looks like the removed field r under another name. Otherwise it is "".
func (s Schema) renameAdvice(r, a difference) string {
	was := s.shapes[s.pointee(r.shape)]
	_, movedOut := was.Fields[a.name]
	switch sameName := strings.EqualFold(r.name, a.name); {
	case r.parent == a.parent && (sameName || s.alike(r.shape, a.field.plan, 0)):
		if !compatible(was, a.field.plan.pointee(), false) {
			return "keep the old field"
		}
		return fmt.Sprintf("tag %s `place:%q` to keep its values", a.field.goPath, r.name)
	case sameName && s.alike(r.shape, a.field.plan, 0), was.Class == classStruct && r.parent == a.parent && movedOut:
		return "keep the field where it was (the fields of an embedded struct count as those of the outer one)"
	}
	return ""
}

// alike reports whether a shape and a plan could be meant for the same data.
func (s Schema) alike(i int, p *plan, depth int) bool {
	was := s.shapes[s.pointee(i)]
	switch p = p.pointee(); {
	case depth == 8:
		return true
	case was.Class == classOpaque && family(p.class) == classFloat, p.class == classOpaque && family(was.Class) == classFloat:
		return true // a decimal, for example
	case family(was.Class) != family(p.class):
		return false
	case p.elem != nil:
		return s.alike(was.Elem, p.elem, depth+1)
	case p.class == classStruct:
		return len(p.fields) == len(was.Fields) || slices.ContainsFunc(p.fields, func(f *field) bool {
			_, ok := was.Fields[f.name]
			return ok
		})
	}
	return true
}

// HoldsTable reports whether a struct has a place.Map, directly or in a struct that it holds by value.
func HoldsTable(t reflect.Type) bool {
	if t.Kind() != reflect.Struct {
		return false
	}
	for f := range t.Fields() {
		if f.Type == tablePointer || !excluded(f) && HoldsTable(f.Type) {
			return true
		}
	}
	return false
}
