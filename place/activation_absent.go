// SPDX-License-Identifier: Apache-2.0

package place

import "github.com/banyan-go/banyan"

func init() { banyan.RegisterError("place.no_entity", ErrNoEntity) }

// A message with the method IfExists must not create its entity. The check is part of its turn, so no deletion can come
// between the check and the handler, and a repeat of a call gets the stored outcome of the first attempt. The entity
// has been constructed by then, and its constructor may have stored something, which is deleted again.

// Absent implements turn.Gate.
func (a *activation) Absent() error {
	if a.kind == nil && a.standIn == nil || a.exists || a.work().written {
		return nil
	}
	w := a.work()
	w.absent = true
	w.staysDirty = true
	a.readOnly = a.d.saving != unsaved // a process that is not saved never resets it
	return ErrNoEntity
}

// createsNothing is called for the repeat of a call or a post. Its first attempt may have deleted the entity, or have
// found none, and so the constructor that the repeat has run must not bring it back.
func (a *activation) createsNothing() { _ = a.Absent() }

// noteExistence is called at the end of each turn.
func (a *activation) noteExistence() {
	switch {
	case a.exists || a.kind == nil || a.standIn != nil:
	case a.turn == 1: // a machine that is not stored may add work in Enter
		a.exists = a.record.OwnWork
	case !a.work().absent || !a.readOnly && a.d.saving != unsaved: // a later message of the turn may have written
		a.exists = a.record.Exists || !a.readOnly && !a.d.saving.gated()
	case a.record.Exists || a.dirty:
		hooks.Do(a.self, func() { a.deleting = !a.exists && !a.frozen })
	}
}
