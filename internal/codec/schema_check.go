// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/protomsg"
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
			walk(sh.Elem, p.elem, location{where.path, where.field && p.class == classPointer, where.inKey})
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
	// Prefix is what precedes a path in place.Drop. Only a message has one.
	Prefix string
	// Rows says that the type is that of a table's values, which has other remedies.
	Rows bool
}

const remedyConvert = "convert the table with db.Convert, under a new db.ValueType"

// drop returns the declaration that discards a field.
func (h History) drop(path string) string {
	if h.Rows {
		return fmt.Sprintf("db.DropFields(%q)", path)
	}
	return fmt.Sprintf("place.Drop(%q)", h.Prefix+path)
}

// Check returns why t cannot take over the data of earlier builds, or nil.
func (t *Type) Check(h History, rules *Rules) error {
	c := checker{History: h, rules: rules, root: t.plan, existed: map[string]bool{}}
	for _, s := range h.All {
		if !s.IsSnapshot() {
			c.types(s)
		}
	}
	for _, s := range h.Recent {
		c.renames(s)
	}
	return errors.Join(c.problems...)
}

type checker struct {
	History
	rules    *Rules
	root     *plan
	existed  map[string]bool // the paths of this build that any earlier one had
	problems []error
}

func (c *checker) report(path, text string) {
	subject := "field " + path
	if path == "" {
		subject = "it"
	}
	text = subject + " " + text
	if !slices.ContainsFunc(c.problems, func(err error) bool { return err.Error() == text }) {
		c.problems = append(c.problems, errors.New(text))
	}
}

// types reports the stored values of s that this build would not read, or would read into another field.
func (c *checker) types(s Schema) {
	s.align(c.root, func(i int, p *plan, where location) bool {
		was := s.shapes[i]
		if !compatible(was, p, where.inKey) {
			verb := "was"
			if !where.field && where.path != "" {
				verb = "contains what was"
			}
			c.report(where.path, fmt.Sprintf("%s %s and is now %v: %s", verb, s.describe(i, 0), p.typ, c.retypeRemedy(was, p, where)))
			return false
		}
		for _, f := range p.fields {
			if _, had := was.Fields[f.name]; had {
				c.existed[where.below(f.name).path] = true
				c.shadowing(was, p, f, where)
			}
		}
		members := p.members()
		for _, name := range sortedKeys(was.Fields) {
			has := func(m *field) bool { return m.name == name }
			if p.class == classInterface && p.typ.NumMethod() > 0 && !slices.ContainsFunc(members, has) && !c.rules.drops(p, name) {
				c.report(where.path, fmt.Sprintf("may hold the type %q, which is no longer a registered %v: register it by that "+
					"name, or if no stored value has it, declare %s", name, p.typ, c.drop(where.below(name).path)))
			}
		}
		return true
	})
}

// shadowing reports a field that has taken over the stored name of another one.
func (c *checker) shadowing(was shape, p *plan, f *field, where location) {
	before, now := was.Embedded[f.name], strings.TrimSuffix(f.goPath, f.decl.Name)
	_, wasShadowed := was.Fields[now+f.name]
	switch {
	case before == now:
	case before != "" && p.fieldNamed(before+f.name) != nil:
		c.report(where.below(f.goPath).path, fmt.Sprintf("would get the values of %s, which it shadows: store it under "+
			"another name with a place tag", before+f.name))
	case now != "" && wasShadowed:
		c.report(where.below(f.goPath).path, fmt.Sprintf("would get the values of the field that shadowed it: tag it `place:%q`", now+f.name))
	}
}

func (c *checker) retypeRemedy(was shape, p *plan, where location) string {
	keep := "keep its type"
	switch {
	case c.Rows:
		return keep + ", or " + remedyConvert
	case where.path == "":
		return "keep its type, or use a new name"
	case where.inKey && was.Class == classStruct && p.class == classStruct:
		keep = "keep the fields of its key"
	case where.inKey && was.Class == classOpaque:
		keep = "keep the type and the marshalers of its key"
	}
	if c.Prefix != "" {
		return keep + ", and add a field or register another message for the new type"
	}
	name := where.path[strings.LastIndex(where.path, ".")+1:]
	return fmt.Sprintf("%s, or store it under a new name with the tag `place:\"%s2\"` and declare place.Drop(%q); to convert "+
		"the old values, follow \"Retype a field\" in docs/state.md, which takes two releases", keep, name, where.path)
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
	case classInterface:
		return now.Class == classInterface && (now.Open || !was.Open)
	case classMap:
		return family(now.Class) == classMap
	case classStruct:
		return now.Class == classStruct && (!inKey || len(was.Fields) == len(p.fields) &&
			!slices.ContainsFunc(sortedKeys(was.Fields), func(name string) bool { return p.fieldNamed(name) == nil }))
	case classOpaque: // only the type knows its bytes, so it must be the same one, at most renamed or moved
		if inKey && (now.Class != classOpaque || now.Tag != was.Tag) { // rows are found by the bytes of their keys
			return false
		}
		if was.Tag == tagTerm && protomsg.Is(p.typ) && was.Name == p.typ.Name() { // it reads its wire bytes with any API
			return true
		}
		name, _, _ := strings.Cut(p.typ.Name(), "[")
		return (name == strings.Split(was.Name, "[")[0] || p.typ.PkgPath() == was.Package && kindsOf(p.typ) == was.Kinds) &&
			slices.ContainsFunc(marshalersOf(p.typ), func(m marshaler) bool { return m.tag == was.Tag })
	}
	return now.Class == was.Class
}
