// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"encoding/binary"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/control"
	"github.com/banyan-go/banyan/dist/internal/frame"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/scalar"
)

var _ scalar.Link = (*link)(nil)

// BeginCast implements scalar.Link. It declines whenever send would do more than to frame a small message.
func (l *link) BeginCast(from, to *banyan.PID, name banyan.Atom, record *scalar.Layout, size int) []byte {
	if l.plain || l.simple || l.forms != allForms || size+frameHead > min(frame.PieceSize, l.t.cfg.MaxMessage) {
		return nil
	}
	if from.ID == outsider && l.bulkAt.Load() != 0 && goid.Supported { // as ownLane does
		from = &banyan.PID{Node: from.Node, ID: outsider, Serial: goroutineLane(), Creation: from.Creation}
	}
	l.mu.Lock()
	q := &l.q
	var h *castHead
	if l.reason == nil && len(q.turn) == 0 && len(q.small) < q.limit {
		if h = l.heads.find(record, name); h == nil {
			h = l.heads.add(from, to, name, record)
		}
	}
	if h == nil {
		l.mu.Unlock()
		return nil
	}
	if cap(q.small)-len(q.small) < size+frameHead {
		q.reserve(size)
	}
	l.cork.from(from.ID, l.bytesIn.Load())
	b := q.small
	if len(h.framed) > 0 && h.taught == q.cache.Taught {
		b = append(b, h.framed...)
	} else {
		b = h.appendAnew(b, q.cache)
	}
	terms := b[len(b)-len(h.terms):]
	putPID(terms[senderAt:], from)
	if name == "" {
		putPID(terms[receiverAt:], to)
	}
	return b
}

// EndCast implements scalar.Link.
func (l *link) EndCast(b []byte) {
	at := len(l.q.small)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	l.q.small = b
	if len(b) >= l.q.limit {
		l.filled.Store(true)
	}
	if !l.corks(len(b) - at) {
		l.startWrite()
	}
	l.mu.Unlock()
	l.t.stats.sent.Add(1)
}

// castHead is how all casts of one scalar record begin on a link, those to pids or those to one name. They differ
// only in the numbers of their pids.
type castHead struct {
	record *scalar.Layout
	name   banyan.Atom
	atoms  etf.AtomTable
	terms  []byte // the control term, and the message up to its tag

	framed []byte // the frame from its length to the end of terms; empty: not known
	taught uint64 // framed is right while the cache of atoms has this count
}

// Where the numbers of pids are in the control terms {22, From, To} and {6, From, _, Name}.
const (
	pidHead    = 3 // its tag, and the reference to the atom of its node
	senderAt   = 4 + pidHead
	receiverAt = senderAt + 12 + pidHead
)

func putPID(b []byte, p *banyan.PID) {
	binary.BigEndian.PutUint32(b[8:], p.Creation)
	binary.BigEndian.PutUint32(b[4:], p.Serial)
	binary.BigEndian.PutUint32(b, p.ID)
}

// appendAnew begins a frame with a new header. That is kept for the next ones, unless it has taught the peer an atom.
func (h *castHead) appendAnew(b []byte, cache *frame.OutCache) []byte {
	at := len(b)
	h.taught = cache.Taught
	b = append(b, 0, 0, 0, 0, frame.Version, frame.Header)
	b = append(cache.AppendHeader(b, h.atoms.Atoms()), h.terms...)
	h.framed = append(h.framed[:0], b[at:]...)
	return b
}

// castHeads are the heads that a link has used last. The zero value has none.
type castHeads struct {
	list []castHead
	next int // which one is replaced
	enc  etf.Encoder
}

const maxCastHeads = 8

func (c *castHeads) find(record *scalar.Layout, name banyan.Atom) *castHead {
	for i := range c.list {
		if h := &c.list[i]; h.record == record && h.name == name {
			return h
		}
	}
	return nil
}

// add makes a head; nil if it cannot be encoded.
func (c *castHeads) add(from, to *banyan.PID, name banyan.Atom, record *scalar.Layout) *castHead {
	if c.next == len(c.list) {
		c.list = append(c.list, castHead{})
	}
	h, e := &c.list[c.next], &c.enc
	c.next = (c.next + 1) % maxCastHeads
	h.record, h.framed = nil, h.framed[:0]
	h.atoms.Reset()
	e.Reset(h.terms[:0], &h.atoms)
	s := banyan.Signal{Op: banyan.OpSend, From: *from, To: *to, Name: name}
	if name != "" {
		s.Op = banyan.OpSendName
	}
	_, err := control.Encode(e, *from, &s, allForms)
	e.Tuple(2)
	e.Atom(genCast)
	e.Tuple(1 + len(record.Fields))
	e.Atom(etf.Atom(record.Tag))
	if err != nil || e.Err() != nil {
		return nil
	}
	h.record, h.name, h.terms = record, name, e.Bytes()
	return h
}
