// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"bytes"
	"encoding/binary"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
)

// alike is how the last casts of a link have begun, all alike: from the frame's first byte to the tag of the
// message. Who sends much to a process sends that again and again. Then only the fields are left to be read.
//
// Invariant: each part of head says itself where it ends, and atoms is what the header in it means while the cache
// has learned nothing. So a frame that begins with head means the same up to there.
type alike struct {
	head    []byte // empty: nothing is known
	learned uint64 // as the cache's
	terms   int    // where in the frame the terms begin, behind the header of atoms
	message int    // where in the terms the message begins
	atoms   []etf.Atom
	signal  banyan.Signal // without the message
	target  *banyan.Target
	found   *banyan.MessageType

	together bool     // the runtime has not declined to take several of them at once
	fields   [][]byte // of such several; empty between
}

// tagged notes where the last cast has its tag, for alike.
type tagged struct{ message, end int }

// note keeps the head of a frame whose terms begin at terms. It held a cast that was found by its tag.
func (a *alike) note(r *receiver, body []byte, terms int) {
	s := &r.msg.Signal
	a.head = append(a.head[:0], body[:terms+r.tagged.end]...)
	a.learned, a.terms, a.message = r.in.Learned, terms, r.tagged.message
	a.atoms = append(a.atoms[:0], r.atoms...)
	a.signal = banyan.Signal{Op: s.Op, From: s.From, To: s.To, Name: s.Name}
	a.signal.Body.Kind = banyan.BodyCast
	a.target, a.found, a.together = r.types.target, r.types.found, true
}

// castAlike handles a frame that begins as those before. False: it does not, or is to be handled as any other.
func (r *receiver) castAlike(body []byte) bool {
	a := &r.alike
	if len(a.head) == 0 || !bytes.HasPrefix(body, a.head) || a.learned != r.in.Learned || len(body) >= slowFrom || len(r.behind) > 0 {
		return false
	}
	s := &a.signal
	if r.port.Target(s) != a.target {
		return false
	}
	d := &r.dec
	d.Reset(body[a.terms:], a.atoms, r.l.t.cfg.Limits)
	d.SetPos(a.message)
	r.msg.Signal.From = s.From // for who has to know whose message lasts
	p := a.found.New()
	if d.Into(p) != nil || d.Len() != 0 {
		if r.slow != nil {
			r.settle() // it is read once more, and another goroutine may read on
		}
		return false // whoever reads all of it can say why
	}
	r.l.t.stats.received.Add(1)
	s.Body.Value, s.Body.Type = p, a.found
	r.out().Deliver(r.l, s)
	s.Body.Value = nil
	return true
}

// Casts that are delivered at once share an allocation, which lives until the last of them is handled. So they are few.
const maxTogether, maxTogetherBytes = 64, 16 << 10

// castsAlike delivers the frames at the beginning of b at once, if several begin as those before. It returns their
// length.
func (rd *reader) castsAlike(b []byte) (used int) {
	a := &rd.alike
	if rd.turns == nil || a.learned != rd.in.Learned || len(rd.behind) > 0 {
		return 0
	}
	head, fields := a.head, a.fields
	for b = b[:min(len(b), maxTogetherBytes)]; len(b) >= 4 && len(fields) < maxTogether; {
		n := binary.BigEndian.Uint32(b)
		if b = b[4:]; n > uint32(len(b)) || !bytes.HasPrefix(b[:n], head) {
			break
		}
		fields, b = append(fields, b[len(head):n]), b[n:]
	}
	if len(fields) > 1 {
		a.signal.Body.Type = a.found
		rd.to = rd.turns
		taken := rd.turns.DeliverCasts(rd.l, &a.signal, fields)
		a.together = taken == len(fields)
		for _, f := range fields[:taken] {
			used += 4 + len(head) + len(f)
		}
		rd.l.t.stats.received.Add(uint64(taken))
	}
	clear(fields)
	a.fields = fields[:0]
	return used
}

// whole handles a frame with a message in one piece.
func (r *receiver) whole(body, rest []byte) error {
	var n int
	var err error
	if r.atoms, n, err = r.in.ParseHeader(rest, r.atoms); err != nil {
		return err
	}
	r.tagged = tagged{}
	err = r.message(r.atoms, rest[n:])
	if err == nil && r.tagged.end > 0 && r.again.Same && !r.relieved {
		r.alike.note(r, body, len(body)-len(rest)+n)
	}
	return err
}
