// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"slices"
)

// A Lazy state is captured long after its changes were acknowledged, when it is too late to refuse one. So each change
// passes Accept first, which encodes only what the check of the type has left open, and keeps that for Reject:
//
//   - Usually that is the fields that hold an interface, or a map whose keys may be equal when they are read back.
//   - While elements of a list have unknown fields, it is the whole state. The carrier must follow them turn by turn.

// openPart is a part of a state that is reached through struct fields only, and is not a struct itself.
type openPart struct {
	path []*field
	plan *plan
}

// acceptance is the state as of the last Accept, Begin, Capture or RollBack.
type acceptance struct {
	// whole says that Tracker.known and Tracker.kept are that state. Otherwise parts has an array of its open parts.
	whole bool
	parts []byte
	// uncaptured says that Accept has changed Tracker.known since the last capture.
	uncaptured bool
}

func (t *Type) findOpen(p *plan, path []*field) {
	if p.class == classStruct {
		for _, f := range p.fields {
			t.findOpen(f.plan, append(slices.Clip(path), f))
		}
	} else if p.reaches(isOpen, map[*plan]bool{}) {
		t.open = append(t.open, openPart{path, p})
	}
}

func isOpen(p *plan) bool {
	return p.class == classInterface || p.class == classMap && p.key.reaches(mayCollide, map[*plan]bool{})
}

// mayCollide reports whether two values that are different keys of a map can have one encoding.
func mayCollide(p *plan) bool {
	return p.class == classFloat || p.class == classComplex || p.class == classTime || p.class == classOpaque
}

// reaches reports whether p, or a plan that it is made of, matches.
func (p *plan) reaches(matches func(*plan) bool, seen map[*plan]bool) bool {
	if p == nil || seen[p] { // a visible field may have no plan
		return false
	}
	seen[p] = true
	found := matches(p)
	p.parts(func(_ string, part *plan) { found = found || part.reaches(matches, seen) })
	return found || slices.ContainsFunc(p.visible, func(f *field) bool { return f.plan.reaches(matches, seen) })
}

// NeedsAccept reports whether Accept has anything to check.
func (t *Tracker) NeedsAccept() bool { return t.Lazy && (t.accepted.whole || len(t.typ.open) > 0) }

// Accept returns an error if the state has changed so that it would not read back equal.
func (t *Tracker) Accept() error {
	if !t.accepted.whole {
		return t.acceptParts()
	}
	known, err := t.encode()
	if err != nil || bytes.Equal(known, t.known) {
		return err
	}
	k, err := t.carry(known, t.tables)
	if err != nil {
		return err
	}
	t.known, t.kept = known, k
	t.accepted.uncaptured = true
	return nil
}

func (t *Tracker) acceptParts() error {
	e := encoder{buf: make([]byte, 0, len(t.accepted.parts)*9/8+16)}
	e.buf = appendLen(e.buf, majorArray, len(t.typ.open))
	for _, part := range t.typ.open {
		if err := e.value(part.plan, t.partAt(part.path)); err != nil {
			for _, f := range slices.Backward(part.path) {
				err = at("."+f.goPath, err)
			}
			return err
		}
	}
	t.accepted.parts = e.buf
	return nil
}

// Reject sets what Accept checks back to what it has last accepted. The rest of the state stays as it is.
func (t *Tracker) Reject() error {
	if t.accepted.whole {
		return t.RollBack()
	}
	r := reader{rest: t.accepted.parts}
	var e encoder
	for i, was := range r.items() {
		part := t.typ.open[i]
		if err := t.rollBack(&e, part.plan, t.partAt(part.path), was); err != nil {
			return err
		}
	}
	return nil
}

// resetAccepted is called when the state equals t.known.
func (t *Tracker) resetAccepted() error {
	if !t.Lazy {
		return nil
	}
	t.accepted.whole = node{t.typ.plan, t.known, t.kept}.keepsInList()
	if t.accepted.whole {
		return nil
	}
	return t.acceptParts()
}

// keepsInList reports whether a list in n has unknown fields that a change can leave without a certain place.
func (n node) keepsInList() bool {
	if n.kept == nil || n.kept.isZero() {
		return false
	}
	p, _, children := n.open()
	return p != nil && p.class == classList || slices.ContainsFunc(children, node.keepsInList)
}
