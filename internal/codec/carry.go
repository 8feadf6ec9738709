// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
)

// A Go value has no place for unknown fields, so after a turn the carrier works out where they belong. It compares the
// encodings of the known fields before and after:
//
//  1. Struct fields correspond by name, and map entries by key, unless they are structs with different ids.
//  2. List elements correspond as matchElements says.
//  3. A struct that has appeared takes the unknown fields of one of the same type that has disappeared, if their ids
//     or all their known fields are equal: it was moved.
type carrier struct {
	gone  []source
	fresh []arrival
	made  []*draft
}

// node is the encoding of the known fields of a value, and its unknown fields.
type node struct {
	plan *plan
	data []byte
	kept *kept
}

// draft is a kept tree under construction.
type draft struct {
	kept
	parent *draft
	key    string
}

// source is a value that has disappeared. If another has taken its place, that one has inherited its unknown fields,
// and loses them when the value turns up elsewhere.
type source struct {
	node
	heir *draft
}

type arrival struct {
	node
	parent *draft
	key    string
}

// root returns a draft whose children are the results of the carrier.
func (c *carrier) root() *draft { return c.draft(nil, "") }

func (c *carrier) draft(parent *draft, key string) *draft {
	d := &draft{parent: parent, key: key}
	c.made = append(c.made, d)
	return d
}

func (d *draft) set(key string, k *kept) {
	if d != nil {
		d.with(key, k)
	}
}

// open returns the children of n, by their keys in a kept tree, and n's plan without pointers.
func (n node) open() (p *plan, keys []string, children []node) {
	r := reader{rest: n.data}
	for r.acceptTag(tagPointer) {
	}
	add := func(key string, p *plan, data []byte) {
		keys, children = append(keys, key), append(children, node{p, data, n.kept.child(key)})
	}
	p = n.plan.pointee()
	switch {
	case p.class == classStruct && r.major() == majorMap:
		entries, _ := r.fieldEntries(p)
		for i, e := range entries {
			add(string(e.key), p.fields[i].plan, e.value)
		}
	case p.class == classMap && r.major() == majorMap:
		for _, e := range r.entries() {
			add(string(e.key), p.elem, e.value)
		}
	case p.class == classList && r.major() == majorArray:
		for i, item := range r.items() {
			add(indexKey(i), p.elem, item)
		}
	case p.class == classInterface:
		typed := r.major() == majorTag
		content, err := r.contentPlan(p)
		if err == nil && !typed {
			return node{content, r.rest, n.kept}.open()
		}
		if err == nil {
			add(indexKey(1), content, r.rest)
		}
	default:
		p = nil
	}
	return p, keys, children
}

// pair carries the unknown fields of old over to now, which becomes the child key of parent.
func (c *carrier) pair(old, now node, parent *draft, key string) {
	if bytes.Equal(old.data, now.data) {
		parent.set(key, old.kept)
		return
	}
	oldPlan, oldKeys, olds := old.open()
	p, keys, nows := now.open()
	if p == nil || p != oldPlan || p.class == classStruct && !p.root && otherID(old, now) {
		c.remove(old)
		c.add(now, parent, key)
		return
	}
	d := c.draft(parent, key)
	if p.class == classStruct && old.kept != nil {
		d.fields = old.kept.fields
		if similarity(old, now) < 0 {
			c.gone = append(c.gone, source{old, d})
		}
	}
	var matches []int
	if p.class == classList {
		matches = matchElements(olds, nows)
	} else {
		matches = matchKeys(oldKeys, keys)
	}
	taken := make([]bool, len(olds))
	for j, i := range matches {
		if i < 0 {
			c.add(nows[j], d, keys[j])
			continue
		}
		taken[i] = true
		c.pair(olds[i], nows[j], d, keys[j])
	}
	for i, o := range olds {
		if !taken[i] {
			c.remove(o)
		}
	}
}

func (c *carrier) remove(old node) {
	if old.kept != nil {
		c.gone = append(c.gone, source{node: old})
	}
}

func (c *carrier) add(now node, parent *draft, key string) {
	c.fresh = append(c.fresh, arrival{now, parent, key})
}

type likeness struct {
	plan *plan
	byID bool
	data string
}

// likenesses returns what a moved struct is recognized by, best first.
func (n node) likenesses(p *plan) []likeness {
	list := []likeness{{p, false, string(n.data)}}
	if id := n.column(idOf); id != nil {
		list = append(list, likeness{p, true, string(id)})
	}
	return list
}

// finish finds the values that were moved, and completes the trees.
func (c *carrier) finish() {
	for len(c.gone) > 0 && len(c.fresh) > 0 { // pairing a moved value may find more of both
		gone, fresh := c.gone, c.fresh
		c.gone, c.fresh = nil, nil
		sources := map[likeness][]source{}
		for _, s := range gone {
			index(sources, s)
		}
		for _, a := range fresh {
			c.adopt(sources, a)
		}
	}
	for i := len(c.made) - 1; i >= 0; i-- { // children first
		if d := c.made[i]; len(d.fields) > 0 || len(d.below) > 0 {
			d.parent.set(d.key, &kept{d.fields, d.below})
		}
	}
}

func index(sources map[likeness][]source, s source) {
	p, _, children := s.open()
	if p != nil && p.class == classStruct {
		for _, l := range s.likenesses(p) {
			sources[l] = append(sources[l], s)
		}
	}
	for _, child := range children {
		if child.kept != nil && s.heir == nil { // with an heir, the children have been paired
			index(sources, source{node: child})
		}
	}
}

func (c *carrier) adopt(sources map[likeness][]source, a arrival) {
	p, keys, children := a.open()
	if p != nil && p.class == classStruct {
		for _, l := range a.likenesses(p) {
			list := sources[l]
			if len(list) == 0 {
				continue
			}
			if len(list) > 1 { // the last one also serves copies
				sources[l] = list[1:]
			}
			if heir := list[0].heir; heir != nil {
				heir.fields = nil
			}
			c.pair(list[0].node, a.node, a.parent, a.key)
			return
		}
	}
	if len(children) == 0 {
		return
	}
	d := c.draft(a.parent, a.key)
	for i, child := range children {
		c.adopt(sources, arrival{child, d, keys[i]})
	}
}

var idNames = []string{"ID", "KEY", "UUID", "SKU"}

// identity chooses the fields by which a struct is recognized. id has one of idNames. label is the first other field
// that is a string or whose name ends in ID. fields is in the order of declaration.
func identity(fields []*field) (id, label *field) {
	for _, f := range fields {
		switch {
		case id == nil && (slices.Contains(idNames, strings.ToUpper(f.name))):
			id = f
		case label == nil && (f.decl.Type.Kind() == reflect.String || strings.HasSuffix(f.name, "ID")):
			label = f
		}
	}
	return id, label
}
