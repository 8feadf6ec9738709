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

// listMatch says which element of a list before a turn each element after it was. Each rule applies to what the
// earlier ones have left:
//
//  1. It is unchanged. Equal elements keep their order.
//  2. It has the same id.
//  3. It has the same label, and all labels of the list differ.
//  4. It has the same place, and looks edited: see isEdit.
//  5. It has the same neighbors, and a value that only these two have.
//
// What remains was removed or added, unless it is doubtful. Each step takes linear time.
type listMatch struct {
	old, now []node
	matches  []int  // for each of now, its index in old, or -1
	taken    []bool // parallel to old

	// These have indexes of old elements whose unknown fields are not zero.
	doubtful []int // it has no match, but may have been changed into an element that has none either
	confused []int // it cannot be told from another one, so a match may be wrong

	olds, nows []record // parallel to old and now; nil unless rule 1 has left elements of both
}

func matchElements(old, now []node) *listMatch {
	m := &listMatch{old: old, now: now, matches: slices.Repeat([]int{-1}, len(now)), taken: make([]bool, len(old))}
	if m.matchRemoval() || m.matchSlide() {
		return m
	}
	twins := m.matchUnchanged()
	if slices.Contains(m.matches, -1) && slices.Contains(m.taken, false) {
		m.olds, m.nows = records(old), records(now)
		m.matchBy(record.id)
		if allLabelsDiffer(m.olds) && allLabelsDiffer(m.nows) {
			m.matchBy(record.label)
		}
		m.matchEdited()
		m.findDoubts()
	}
	if !m.nothingMoved() {
		m.confused = append(m.confused, twins...)
	}
	return m
}

func (m *listMatch) match(i, j int) { m.matches[j], m.taken[i] = i, true }

// commonEnds returns how many elements are unchanged at the start and at the end. The two may overlap.
func (m *listMatch) commonEnds() (head, tail int) {
	n := min(len(m.old), len(m.now))
	for head < n && bytes.Equal(m.old[head].data, m.now[head].data) {
		head++
	}
	for tail < n && bytes.Equal(m.old[len(m.old)-1-tail].data, m.now[len(m.now)-1-tail].data) {
		tail++
	}
	return head, tail
}

// matchRemoval matches all elements if the turn has only removed adjacent ones, and reports whether it has.
func (m *listMatch) matchRemoval() bool {
	removed := len(m.old) - len(m.now)
	head, tail := m.commonEnds()
	if removed <= 0 || head+tail < len(m.now) {
		return false
	}
	for j := range m.now {
		if j >= head {
			m.match(j+removed, j)
			continue
		}
		m.match(j, j)
		inTail := j >= len(m.now)-tail
		if inTail && !sameUnknown(m.old[j], m.old[j+removed]) {
			m.confused = append(m.confused, j, j+removed)
		}
	}
	return true
}

// matchSlide matches all elements if the turn has removed one at an end and added one at the other, as in a list of
// limited length, and reports whether it has. It is needed only if an element that is equal to the removed one stays.
func (m *listMatch) matchSlide() bool {
	last := len(m.old) - 1
	if head, tail := m.commonEnds(); len(m.now) != len(m.old) || head+tail >= last { // one element may have been edited
		return false
	}
	equal := func(a, b node) bool { return bytes.Equal(a.data, b.data) }
	appended := slices.EqualFunc(m.old[1:], m.now[:last], equal)
	prepended := slices.EqualFunc(m.old[:last], m.now[1:], equal)
	if !appended && !prepended {
		return false
	}
	removed, added, shift := 0, last, 1
	if prepended {
		removed, added, shift = last, 0, -1
	}
	twin := slices.IndexFunc(m.old, func(o node) bool { return equal(o, m.old[removed]) && !sameUnknown(o, m.old[removed]) })
	if twin < 0 {
		return false
	}
	if appended && prepended || equal(m.old[removed], m.now[added]) { // the latter could be a rotation or a sort
		m.confused = append(m.confused, removed, twin)
		return false
	}
	for j := range m.now {
		if j != added {
			m.match(j+shift, j)
		}
	}
	return true
}

// matchUnchanged applies rule 1. It returns the equal elements that have different unknown fields, and of which only
// some are left.
func (m *listMatch) matchUnchanged() (twins []int) {
	type group struct {
		old  []int
		now  int // how many
		next int // in old: those before it are taken
	}
	groups := make(map[string]*group, len(m.old))
	for i, o := range m.old {
		g := groups[string(o.data)]
		if g == nil {
			g = &group{}
			groups[string(o.data)] = g
		}
		g.old = append(g.old, i)
	}
	of := make([]*group, len(m.now))
	for j, n := range m.now {
		of[j] = groups[string(n.data)]
		if of[j] != nil {
			of[j].now++
		}
	}
	head, tail := m.commonEnds()
	for j, g := range of {
		if g == nil || g.now == len(g.old) { // only if their number has changed does the place tell which are meant
			continue
		}
		i := j
		if j >= head && j >= len(m.now)-tail {
			i += len(m.old) - len(m.now)
		} else if j >= head && len(m.old) != len(m.now) {
			continue
		}
		if !m.taken[i] && bytes.Equal(m.old[i].data, m.now[j].data) {
			m.match(i, j)
		}
	}
	for j, g := range of {
		for ; g != nil && m.matches[j] < 0 && g.next < len(g.old); g.next++ {
			if i := g.old[g.next]; !m.taken[i] {
				m.match(i, j)
			}
		}
	}
	for _, g := range groups {
		if g.now == 0 || g.now >= len(g.old) {
			continue
		}
		for k := 1; k < len(g.old); k++ {
			if !sameUnknown(m.old[g.old[k-1]], m.old[g.old[k]]) {
				twins = append(twins, g.old...)
				break
			}
		}
	}
	slices.Sort(twins)
	return twins
}

// sameUnknown reports whether two equal elements can stand in for each other.
func sameUnknown(a, b node) bool {
	if a.kept.isZero() && b.kept.isZero() {
		return true
	}
	return bytes.Equal(a.kept.splice(nil, a.data), b.kept.splice(nil, b.data))
}

// nothingMoved reports whether each element is where it was.
func (m *listMatch) nothingMoved() bool {
	for i := range m.old {
		if i >= len(m.now) || m.matches[i] != i {
			return false
		}
	}
	return true
}

// matchBy matches the elements whose key no other unmatched element has.
func (m *listMatch) matchBy(key func(record) (value, bool)) {
	olds, nows := holders[value]{}, holders[value]{}
	for i, o := range m.olds {
		if k, ok := key(o); ok && !m.taken[i] {
			olds.add(k, i)
		}
	}
	for j, n := range m.nows {
		if k, ok := key(n); ok && m.matches[j] < 0 {
			nows.add(k, j)
		}
	}
	for k, j := range nows {
		if i, ok := olds.only(k); ok && j != several && !m.olds[i].replacedBy(m.nows[j]) {
			m.match(i, j)
		}
	}
}

func allLabelsDiffer(list []record) bool {
	seen := holders[value]{}
	for i, r := range list {
		if label, ok := r.label(); ok {
			seen.add(label, i)
			if seen[label] == several {
				return false
			}
		}
	}
	return true
}

// gap is the unmatched elements that lie between the same two matched ones before and after the turn.
type gap struct{ old, now []int }

// gaps returns those that have elements on both sides.
func (m *listMatch) gaps() (list []gap) {
	start := 0
	for j := 0; j <= len(m.now); j++ {
		if j < len(m.now) && m.matches[j] < 0 {
			continue
		}
		first, end := 0, len(m.old)
		if start > 0 {
			first = m.matches[start-1] + 1
		}
		if j < len(m.now) {
			end = m.matches[j]
		}
		i := first
		for i < end && !m.taken[i] {
			i++
		}
		if start < j && first < end && i == end {
			list = append(list, gap{span(first, end), span(start, j)})
		}
		start = j + 1
	}
	return list
}

func span(from, to int) []int {
	list := make([]int, to-from)
	for k := range list {
		list[k] = from + k
	}
	return list
}

// samePlaces returns for each unmatched element of old the unmatched one that has its place now.
func (m *listMatch) samePlaces() map[int]int {
	places, claimed := map[int]int{}, map[int]bool{}
	for _, g := range m.gaps() {
		for k, i := range g.old {
			if len(g.old) == len(g.now) {
				places[i], claimed[g.now[k]] = g.now[k], true
			}
		}
	}
	for i := 0; len(m.old) == len(m.now) && i < len(m.old); i++ {
		if _, placed := places[i]; !placed && !claimed[i] && !m.taken[i] && m.matches[i] < 0 {
			places[i] = i
		}
	}
	return places
}

// matchEdited applies rules 4 and 5.
func (m *listMatch) matchEdited() {
	all := valuesOf(m.olds, func(int) bool { return true })
	olds := valuesOf(m.olds, func(i int) bool { return !m.taken[i] })
	nows := valuesOf(m.nows, func(j int) bool { return m.matches[j] < 0 })
	gaps := m.gaps()
	for i, j := range m.samePlaces() {
		if m.isEdit(i, j, all, olds) {
			m.match(i, j)
		}
	}
	for _, g := range gaps {
		if len(g.old) == len(g.now) {
			continue
		}
		heirs, origins := holders[int]{}, holders[int]{}
		for _, j := range g.now {
			for _, v := range m.nows[j].values() {
				if i, ok := olds.only(v); ok && nows[v] == j && !v.isCommonplace() {
					heirs.add(i, j)
					origins.add(j, i)
				}
			}
		}
		for _, i := range g.old {
			j, ok := heirs.only(i)
			if !ok || origins[j] != i || m.taken[i] || m.matches[j] >= 0 {
				continue
			}
			if o, n := m.olds[i], m.nows[j]; !o.replacedBy(n) && !o.relabeled(n) {
				m.match(i, j)
			}
		}
	}
}

// isEdit judges two elements that have the same place. all has the values of old, and unmatched those of a part of it.
func (m *listMatch) isEdit(i, j int, all, unmatched holders[value]) bool {
	o, n := m.olds[i], m.nows[j]
	if o.replacedBy(n) {
		return false
	}
	if o.plan == nil { // the structs within it are judged on their own
		return true
	}
	shared := o.shared(n)
	if o.relabeled(n) {
		return slices.ContainsFunc(shared, func(v value) bool { return all[v] == i && !v.isCommonplace() })
	}
	if slices.ContainsFunc(shared, func(v value) bool { return unmatched[v] == i }) {
		return true
	}
	resemblesOther := slices.ContainsFunc(n.values(), func(v value) bool {
		other, ok := unmatched.only(v)
		return ok && other != i
	})
	if resemblesOther {
		return false
	}
	return len(shared) > 0 || len(o.changedFields(n)) == 1 || len(o.values()) == 0
}

// findDoubts looks at what all rules have left.
func (m *listMatch) findDoubts() {
	arrived := valuesOf(m.nows, func(j int) bool { return m.matches[j] < 0 })
	if m.isQueue() {
		for v := range valuesOf(m.olds, func(i int) bool { return m.taken[i] }) { // as the kind of an event
			delete(arrived, v)
		}
		if m.isIncrement() {
			m.confused = span(0, len(m.old))
		}
	}
	neighbors := map[int]map[*plan]bool{} // the types that have arrived in the gap of an element
	for _, g := range m.gaps() {
		types := map[*plan]bool{}
		for _, j := range g.now {
			types[m.nows[j].plan] = true
		}
		for _, i := range g.old {
			neighbors[i] = types
		}
	}
	places := m.samePlaces()
	for i, o := range m.olds {
		if _, hasID := o.id(); hasID || m.taken[i] || m.old[i].kept.isZero() {
			continue
		}
		j, placed := places[i]
		placed = placed && !o.replacedBy(m.nows[j])
		var doubt bool
		if label, ok := o.label(); ok {
			doubt = arrived.has(label) || placed && (len(o.shared(m.nows[j])) > 0 || len(o.values()) == 1)
		} else {
			doubt = placed || neighbors[i][o.plan] || slices.ContainsFunc(o.values(), arrived.has)
		}
		if doubt {
			m.doubtful = append(m.doubtful, i)
		}
	}
}

// isQueue reports whether the turn has removed elements at one end, added some at the other, and kept the order.
func (m *listMatch) isQueue() bool {
	first := slices.IndexFunc(m.matches, func(i int) bool { return i >= 0 })
	if first < 0 || m.matches[first] == first {
		return false
	}
	shift, end := m.matches[first]-first, first
	for end < len(m.now) && m.matches[end] >= 0 && m.matches[end] == end+shift {
		end++
	}
	if slices.ContainsFunc(m.matches[end:], func(i int) bool { return i >= 0 }) {
		return false
	}
	return first == 0 && end+shift == len(m.old) || first+shift == 0 && end == len(m.now)
}

// isIncrement reports whether adding one number to an integer field of all elements gives the same list. That makes 2,
// 3, 4 of 1, 2, 3, as a queue does.
func (m *listMatch) isIncrement() bool {
	if len(m.old) != len(m.now) {
		return false
	}
	steps := map[int64]bool{}
	for i, o := range m.olds {
		n := m.nows[i]
		if o.plan != n.plan {
			return false
		}
		changed := o.changedFields(n)
		if len(changed) != 1 {
			return false
		}
		before, after := reader{rest: o.fields[changed[0]].data}, reader{rest: n.fields[changed[0]].data}
		steps[after.int()-before.int()] = true
		if before.damaged || after.damaged {
			return false
		}
	}
	return len(steps) == 1
}
