// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	rule "github.com/banyan-go/banyan/internal/renamed"
)

// difference is a field that only one of two builds has.
type difference struct {
	parent     *plan
	path, name string
	shape      int    // of a removed field
	field      *field // of an added one
}

// renames reports the fields of s that this build seems to have under another name or in another place.
func (c *checker) renames(s Schema) {
	removed, added := c.differences(s)
	for _, r := range removed {
		remedy := "or if the old values are not needed, declare " + c.drop(r.path)
		if slices.ContainsFunc(reflect.VisibleFields(r.parent.typ), func(f reflect.StructField) bool {
			return !f.IsExported() && strings.EqualFold(f.Name, r.name)
		}) {
			c.report(r.path, "is now unexported, and so no longer saved: export it, "+remedy)
			continue
		}
		var paths []string
		var advice string
		for _, a := range added {
			if text := s.renameAdvice(r, a, c.Rows); text != "" {
				paths, advice = append(paths, a.path), text
			}
		}
		if len(paths) > 1 {
			advice = fmt.Sprintf("keep the old field, or tag the one that replaces it `place:%q`", r.name)
		}
		if len(paths) > 0 {
			c.report(r.path, fmt.Sprintf("was removed and %s was added, which looks like a rename: %s, %s", strings.Join(paths, " or "), advice, remedy))
		}
	}
}

// differences returns the fields of s that this build lacks and does not drop, and those of this build that are new.
func (c *checker) differences(s Schema) (removed, added []difference) {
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
	s.align(c.root, func(i int, p *plan, where location) bool {
		was := s.shapes[i]
		if was.Class != p.class || p.class != classStruct && (p.class != classOpaque || isGeneric(p.typ) || p.typ.Kind() != reflect.Struct) {
			return true
		}
		fields := p.named()
		for _, name := range sortedKeys(was.Fields) {
			if !slices.ContainsFunc(fields, func(f *field) bool { return f.name == name }) && !c.rules.drops(p, name) {
				removed = append(removed, difference{parent: p, path: where.below(name).path, name: name, shape: was.Fields[name]})
			}
		}
		for _, f := range fields {
			if _, had := was.Fields[f.name]; !had && !c.existed[where.below(f.name).path] {
				add(p, f, where)
			}
		}
		return true
	})
	return removed, added
}

// renameAdvice says how to keep the data if a looks like the removed field r under another name. Otherwise it is "".
func (s Schema) renameAdvice(r, a difference, rows bool) string {
	was, old, now := s.shapes[s.pointee(r.shape)], strings.ToLower(r.name), strings.ToLower(a.name)
	_, movedOut := was.Fields[a.name]
	switch alike := s.alike(r.shape, a.field.plan, 0); {
	case r.parent == a.parent && was.Class == classStruct && movedOut && !alike, r.parent != a.parent && old == now && alike:
		return "keep the field where it was (the fields of a struct that is embedded by value count as those of the outer one)"
	case r.parent != a.parent || !alike && !similarNames(old, now):
		return ""
	case !compatible(was, a.field.plan.pointee(), false) && rows:
		return "keep the old field, " + remedyConvert
	case !compatible(was, a.field.plan.pointee(), false):
		return "keep the old field, convert it as docs/state.md shows"
	case rows:
		return fmt.Sprintf("tag %s `place:%q` to keep its values", a.field.goPath, r.name)
	}
	return fmt.Sprintf("tag %s `place:%q` to keep its values (in a message or reply, add `etf:%q`)", a.field.goPath, r.name,
		etfFields.FieldKey(r.name))
}

func similarNames(a, b string) bool { return rule.SimilarNames(a, b) }

// alike reports whether a shape and a plan could be meant for the same data.
func (s Schema) alike(i int, p *plan, depth int) bool {
	was := s.shapes[s.pointee(i)]
	collection := func(c class) bool { return c == classList || family(c) == classMap }
	scalar := func(c class) bool { return family(c) == classFloat || c == classString }
	p = p.pointee()
	switch {
	case depth == 8:
		return true
	case was.Class == classOpaque && scalar(p.class), p.class == classOpaque && scalar(was.Class): // a decimal, for example
		return true
	case collection(was.Class) && collection(p.class):
		return s.alike(was.Elem, p.elem, depth+1)
	case family(was.Class) != family(p.class):
		return false
	case p.class == classStruct:
		return len(p.fields) == len(was.Fields) || slices.ContainsFunc(p.fields, func(f *field) bool {
			_, ok := was.Fields[f.name]
			return ok
		})
	}
	return true
}
