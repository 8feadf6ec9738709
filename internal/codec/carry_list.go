// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"slices"
)

// matchKeys returns for each key of now its index in old, or -1.
func matchKeys(old, now []string) []int {
	at := make(map[string]int, len(old))
	for i, key := range old {
		at[key] = i + 1
	}
	matches := make([]int, len(now))
	for j, key := range now {
		matches[j] = at[key] - 1
	}
	return matches
}

// maxLookahead is how many removed elements may lie before a changed one that has neither an id nor a label.
const maxLookahead = 8

// matchElements returns for each element of now the index of the element of old that it was, or -1. Each rule applies
// to what the earlier ones have left:
//
//  1. It is unchanged and in the same place, counted from either end.
//  2. It has the same id.
//  3. It is unchanged.
//  4. It has the same label, and no other element of old has that.
//  5. It follows the same element as before, and is similar.
func matchElements(old, now []node) []int {
	matches, taken := slices.Repeat([]int{-1}, len(now)), make([]bool, len(old))
	unchanged := func(i, j int) bool {
		if i < 0 || j < 0 || i >= len(old) || j >= len(now) || taken[i] || matches[j] >= 0 || !bytes.Equal(old[i].data, now[j].data) {
			return false
		}
		matches[j], taken[i] = i, true
		return true
	}
	for i := 0; unchanged(i, i) || len(old) == len(now) && i < len(old); i++ {
	}
	for n := 1; unchanged(len(old)-n, len(now)-n); n++ {
	}
	by := func(unique bool, key func(node) []byte) {
		if !slices.Contains(matches, -1) || !slices.Contains(taken, false) {
			return
		}
		at := map[string][]int{}
		for i, o := range old {
			if taken[i] && !unique {
				continue
			}
			if k := key(o); k != nil {
				at[string(k)] = append(at[string(k)], i)
			}
		}
		for j, n := range now {
			if matches[j] >= 0 {
				continue
			}
			k := string(key(n))
			if list := at[k]; len(list) > 0 && (!unique || len(list) == 1 && !taken[list[0]] && similarity(old[list[0]], n) >= 0) {
				matches[j], taken[list[0]], at[k] = list[0], true, list[1:]
			}
		}
	}
	by(true, func(n node) []byte { return n.column(idOf) })
	by(false, func(n node) []byte { return n.data })
	by(true, func(n node) []byte { return n.column(labelOf) })

	next := 0 // in old: what followed the last match
	for j, n := range now {
		best := -1
		for i := next; matches[j] < 0 && i < min(len(old), next+maxLookahead) && !taken[i]; i++ {
			if s := similarity(old[i], n); s > best {
				best = s
				next = i
			}
			if len(old) == len(now) && i == j && best >= 0 { // changed in place
				break
			}
		}
		if best >= 0 {
			matches[j], taken[next] = next, true
		}
		if matches[j] >= 0 {
			next = matches[j] + 1
		}
	}
	return matches
}

func idOf(p *plan) *field    { return p.id }
func labelOf(p *plan) *field { return p.label }

// record returns the plan and the fields of the struct that n is or holds, or nil.
func (n node) record() (*plan, []node) {
	p, _, children := n.open()
	if p != nil && p.class == classInterface && len(children) == 1 {
		p, _, children = children[0].open()
	}
	if p == nil || p.class != classStruct {
		return nil, nil
	}
	return p, children
}

// column returns the encoding of a field of the struct that n is or holds. It is nil if that is zero or empty.
func (n node) column(choose func(*plan) *field) []byte {
	p, fields := n.record()
	if p == nil || choose(p) == nil {
		return nil
	}
	switch data := fields[slices.Index(p.fields, choose(p))].data; data[0] {
	case majorUint, majorText, itemNull, itemUndefined:
		return nil
	default:
		return data
	}
}

// otherID reports whether old has an id, and now does not have the same.
func otherID(old, now node) bool {
	id := old.column(idOf)
	return id != nil && !bytes.Equal(id, now.column(idOf))
}

// similarity is the number of equal fields of two structs, and 0 for other values. It is -1 if now has replaced old:
// their types or ids differ, or they have several fields and a label and nothing in common.
func similarity(old, now node) (equal int) {
	p, olds := old.record()
	q, nows := now.record()
	if p != q || otherID(old, now) {
		return -1
	}
	for i := range olds {
		if bytes.Equal(olds[i].data, nows[i].data) {
			equal++
		}
	}
	if equal == 0 && len(olds) > 1 && p.label != nil {
		return -1
	}
	return equal
}
