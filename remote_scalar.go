// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"slices"
	"unsafe"
)

// maxScalarSize is the largest struct that is treated as a scalar record. DeliverCasts allocates them by the dozen.
const maxScalarSize = 512

// castScalar writes the note at m straight into the buffer of a link, see package scalar. False: nothing was done, as
// the note is no scalar record, or the sender has to wait or to hear of an error. That is left to castRemote.
func castScalar(ctx context.Context, h *handle, rec *record, m unsafe.Pointer) bool {
	w := rec.wire.Load()
	if w == nil || w.layout == nil || h.name != nil && *h.name == "" {
		return false
	}
	l := h.node.remotes.toPID(&h.pid)
	if l == nil || l.scalar == nil || l.waiting.Load() || l.anyFull.Load() && l.isFull(h.pid) {
		return false
	}
	from, sender := callerOf(ctx), &l.outsider
	if from.self != nil {
		if from.self.dead.Load() || from.node != h.node { // asked when the link is known: see BeforeLink
			return false
		}
		sender = &from.self.pid
	}
	size, ok := w.layout.Size(m)
	if !ok {
		return false
	}
	b := l.scalar.BeginCast(sender, &h.pid, h.atom(), w.layout, size)
	if b == nil {
		return false
	}
	l.scalar.EndCast(w.layout.Append(b, m))
	if from.self != nil {
		from.self.sent++
		from.near(l.seat.Load().Lasting())
	}
	return true
}

// DeliverCasts is Deliver for several casts that differ only in their fields, and are not decoded yet. s is what they
// have in common, with Body.Type. Each element of fields is what follows the tag of one record, in Erlang's term
// format.
//
// It returns how many it has delivered, from the first on. The transport decodes the others and calls Deliver for them:
// this method reads only numbers, booleans and binaries. It does not block, and keeps neither s nor fields.
func (t *Turns) DeliverCasts(peer Peer, s *Signal, fields [][]byte) int {
	t.findLink(peer)
	rec, q := s.Body.Type.r, t.p.n.addressee(s)
	layout := rec.wire.Load().layout
	if layout == nil || t.remote == nil || q == nil || s.Body.misses(q) || s.Name == kernelName {
		return 0
	}
	t.last = false // they are gathered until Run
	g := t.gatherFor(t.remote, q, s.Op == OpSend)
	notes, before := rec.newMsgs(len(fields)), len(g.list)
	list := slices.Grow(g.list, len(fields))
	for i, b := range fields {
		note := unsafe.Add(notes, i*rec.msg.size)
		held, ok := layout.Decode(b, note)
		if !ok {
			break
		}
		list = list[:len(list)+1] // what is behind the list is zero
		e := &list[len(list)-1]
		e.rec, e.ptr, e.size = rec, note, uint32(rec.msg.size+held)
	}
	g.list = list
	t.handOverMany(before)
	return len(list) - before
}
