// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A Go value has no place for unknown fields, so after a turn the carrier works out where they belong. It compares the
// encodings of the known fields before and after:
//
//  1. Struct fields correspond by name, and map entries by key, unless they are structs with different ids.
//  2. List elements correspond as listMatch says.
//  3. A struct that has appeared takes the unknown fields of one of the same type that has disappeared, if their ids
//     or all their known fields are equal: it was moved.
//  4. So does one that has the label of an element that has left a list, if no other has it: it was moved and changed.
//
// If it is in doubt about an element whose unknown fields are not zero, it fails.
type carrier struct {
	gone  []*source
	fresh []arrival
	made  []*draft

	unlisted  []*source  // have left a list
	newcomers []newcomer // have appeared, and rule 3 has found no source
	err       error
}

// ErrAmbiguous is the error of a change after which the unknown fields of an element have no certain place.
var ErrAmbiguous = errors.New("this build cannot tell which element they belong to after the change: run the build that " +
	"has those fields, remove and add elements in separate turns, or give the type a field named ID")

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

	wrapper  *source // the interface that holds it, or nil
	list     *draft  // that it was an element of, or nil
	doubtful bool    // see listMatch
	found    bool    // it has turned up elsewhere
}

// newcomer is a struct that has appeared, and the draft of its unknown fields.
type newcomer struct {
	record
	draft     *draft
	container *draft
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
	if oldPlan != nil && oldPlan.class == classList && now.data[0] == itemNull { // it is as empty as any other
		p = oldPlan
	}
	if p == nil || p != oldPlan || p.class == classStruct && !p.root && (record{p, olds}).replacedBy(record{p, nows}) {
		c.remove(old)
		c.add(now, parent, key)
		return
	}
	d := c.draft(parent, key)
	if p.class == classStruct && old.kept != nil {
		d.fields = old.kept.fields
		if (record{p, olds}).unrelated(record{p, nows}) {
			c.gone = append(c.gone, &source{node: old, heir: d})
		}
	}
	var matches, doubtful []int
	if p.class == classList {
		m := matchElements(olds, nows)
		matches, doubtful = m.matches, m.doubtful
		for _, i := range m.confused {
			c.refuse(olds[i])
		}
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
		if taken[i] || o.kept == nil {
			continue
		}
		s := &source{node: o}
		c.gone = append(c.gone, s)
		if p.class == classList {
			s.list = d
			_, s.doubtful = slices.BinarySearch(doubtful, i)
			c.unlisted = append(c.unlisted, s)
		}
	}
}

// refuse notes that the unknown fields of old have no certain place.
func (c *carrier) refuse(old node) {
	if c.err == nil && !old.kept.isZero() {
		c.err = fmt.Errorf("an element of type %v has fields that another build has stored, and %w", old.plan.typ, ErrAmbiguous)
	}
}

func (c *carrier) remove(old node) {
	if old.kept != nil {
		c.gone = append(c.gone, &source{node: old})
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
	if id, ok := n.record().id(); ok {
		list = append(list, likeness{p, true, id.data})
	}
	return list
}

// finish finds the values that were moved, and completes the trees. After an error, they lack what is in doubt.
func (c *carrier) finish() error {
	for len(c.gone) > 0 && len(c.fresh) > 0 { // pairing a moved value may find more of both
		gone, fresh := c.gone, c.fresh
		c.gone, c.fresh = nil, nil
		sources := map[likeness][]*source{}
		for _, s := range gone {
			index(sources, s)
		}
		for _, a := range fresh {
			c.adopt(sources, a, a.parent)
		}
	}
	c.traceUnlisted()
	for i := len(c.made) - 1; i >= 0; i-- { // children first
		if d := c.made[i]; len(d.fields) > 0 || len(d.below) > 0 {
			d.parent.set(d.key, &kept{d.fields, d.below})
		}
	}
	return c.err
}

// traceUnlisted applies rule 4, and refuses the doubts that no move has resolved.
func (c *carrier) traceUnlisted() {
	lost := slices.DeleteFunc(c.unlisted, func(s *source) bool { return s.found })
	left, labels := make([]record, len(lost)), holders[value]{}
	for i, s := range lost {
		left[i] = s.record()
		if label, ok := left[i].label(); ok {
			labels.add(label, i)
		}
	}
	arrived := holders[value]{}
	containers := map[value]*draft{} // nil for a value that has arrived in several
	for j, s := range c.newcomers {
		for _, v := range s.values() {
			if !arrived.has(v) {
				containers[v] = s.container
			} else if containers[v] != s.container {
				containers[v] = nil
			}
			arrived.add(v, j)
		}
	}
	for i, s := range lost {
		elsewhere := func(v value) bool { return arrived.has(v) && containers[v] != s.list }
		_, hasID := left[i].id()
		label, hasLabel := left[i].label()
		switch {
		case s.doubtful:
			c.refuse(s.node)
		case hasID:
		case hasLabel && elsewhere(label) && labels[label] == i && arrived[label] != several:
			c.inherit(c.newcomers[arrived[label]], s)
		case hasLabel && elsewhere(label), !hasLabel && slices.ContainsFunc(left[i].values(), elsewhere):
			c.refuse(s.node)
		}
	}
}

// inherit gives a struct the unknown fields of a source. The structs within it have been adopted on their own.
func (c *carrier) inherit(heir newcomer, s *source) {
	if s.plan.pointee().class != classStruct { // it was in an interface
		c.refuse(s.node)
		return
	}
	heir.draft.fields = s.kept.fields
}

func index(sources map[likeness][]*source, s *source) {
	p, _, children := s.open()
	if p != nil && p.class == classStruct {
		for _, l := range s.likenesses(p) {
			sources[l] = append(sources[l], s)
		}
	}
	for _, child := range children {
		if child.kept != nil && s.heir == nil { // with an heir, the children have been paired
			below := &source{node: child}
			if p.class == classInterface {
				below.wrapper = s
			}
			index(sources, below)
		}
	}
}

// adopt finds the sources of a value or of its parts. container is its parent, unless that is an interface.
func (c *carrier) adopt(sources map[likeness][]*source, a arrival, container *draft) {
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
			cmp.Or(list[0].wrapper, list[0]).found = true
			c.pair(list[0].node, a.node, a.parent, a.key)
			return
		}
	}
	if len(children) == 0 {
		return
	}
	d := c.draft(a.parent, a.key)
	if p.class == classStruct {
		c.newcomers = append(c.newcomers, newcomer{record{p, children}, d, container})
	}
	if p.class != classInterface {
		container = d
	}
	for i, child := range children {
		c.adopt(sources, arrival{child, d, keys[i]}, container)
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
