// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/turn"
)

// Leftovers returns an option that passes a server's unhandled casts to f when the server stops gracefully: first
// those in its mailbox, in arrival order, and then those of pending [CastAfter] timers. Another server can take
// them over with Inherit. f is called before links and monitors are notified, and only if there are such
// casts.
//
// Without this option, and after a crash or a kill, the casts are dropped. Queued calls are not included: they
// fail with [ErrNotDelivered]. The option applies only to servers.
func (internals) Leftovers(f func([]turn.Leftover)) SpawnOption {
	return spawnOption(func(c *spawnConfig) { c.leave = f })
}

// LeftoverName returns the wire name of the message's type and its number of fields, which identify the type to
// NewLeftover. The name is empty if the type was not registered with [RegisterCast].
func (internals) LeftoverName(l turn.Leftover) (name string, fields int) {
	w := recordOfLeftover(l).wire.Load()
	switch {
	case w == nil:
		return "", 0
	case w.tag == "":
		return "%" + w.strct, w.fields
	}
	return string(w.tag), w.fields
}

// NewLeftover returns a Leftover to decode a cast into, which another node has left for a server with that state. name
// and fields are the results of LeftoverName. ok is false if no such cast is registered.
func (internals) NewLeftover(server reflect.Type, name string, fields int) (l turn.Leftover, ok bool) {
	var rec *record
	if strct, is := strings.CutPrefix(name, "%"); is {
		rec, _ = wire.structs.Load(structKey{server, kindCast, strct})
	} else {
		rec, _ = wire.tagged.Load(tagKey{server, kindCast, Atom(name), fields})
	}
	if rec == nil {
		return l, false
	}
	return turn.Leftover{Note: rec.asType.New(), Record: rec}, true
}

// recordOfLeftover returns nil for the zero Leftover.
func recordOfLeftover(l turn.Leftover) *record {
	rec, _ := l.Record.(*record)
	return rec
}

// Inherit queues the casts that another server of the same type has left; see Leftovers. If the constructor
// calls it, they are handled before all other messages. Mailbox limits do not apply to them.
//
// A cast with a Due time is delivered at that time, unless the process already has its own timer for that message
// type. A cast that the process has no handler for is dropped.
func (internals) Inherit(p *Self, list []turn.Leftover) {
	_, mine := p.mine()
	first := mine && p.plain == nil && p.starting.Load() != nil
	awaited := map[*record]bool{}
	for _, l := range list {
		switch e, ok := p.envelopeOf(l); {
		case !ok:
		case !l.Due.IsZero():
			p.inheritTimer(l, e, awaited)
		case first:
			p.enqueueFirst(&e)
		default:
			_, _ = p.enqueue(&e, nil, true) // it has ended, then nobody wants it
		}
	}
}

// envelopeOf wraps a leftover. One that the process cannot handle is dropped and counted.
func (p *Self) envelopeOf(l turn.Leftover) (e envelope, ok bool) {
	rec := recordOfLeftover(l)
	if rec != nil && (rec.server == p.kind.server || p.kind.server != nil && p.kind.server.AssignableTo(rec.server)) {
		e = envelope{rec: rec, ptr: rec.msg.address(l.Note)}
	}
	if e.ptr == nil {
		p.node.deadLetters.Add(1)
		return e, false
	}
	if l.Gen == timerCast {
		e.gen = timerCast
	}
	e.size = uint32(min(rec.msg.plan.Size(e.ptr), 1<<31))
	if l.Carried != "" {
		e.annotate(p.annotate(rec, l.Carried))
	}
	return e, true
}

// inheritTimer keeps the results of awaits in awaited, because each is a search of all timers.
func (p *Self) inheritTimer(l turn.Leftover, e envelope, awaited map[*record]bool) {
	rec := recordOfLeftover(l)
	if _, known := awaited[rec]; !known {
		awaited[rec] = p.awaits(rec)
	}
	if !awaited[rec] {
		(&Timer{p: p, rec: rec, inherited: true, typed: func() (envelope, error) { return e, nil }}).begin(max(time.Until(l.Due), 0))
	}
}

// enqueueFirst adds a message to the batch that a server handles right after its constructor.
func (p *Self) enqueueFirst(e *envelope) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.inner == nil {
		p.inner = newBuffer()
	}
	p.inner.add(e)
	p.batch.Add(1)
	p.stats.in++
}

// InheritFirst is Inherit for casts without a Due time, which precede all queued messages. Call it on the
// server's turn.
func (internals) InheritFirst(p *Self, list []turn.Leftover) {
	var inherited []envelope
	for _, l := range list {
		if e, ok := p.envelopeOf(l); ok {
			inherited = append(inherited, e)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.inner == nil {
		p.inner = newBuffer()
	}
	p.inner.env = slices.Insert(p.inner.env, p.inner.pos, inherited...)
	p.inner.downs = nil
	p.batch.Add(int32(len(inherited)))
	p.stats.in += uint64(len(inherited))
}

// awaits reports whether a timer is to send such a note.
func (p *Self) awaits(rec *record) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext != nil {
		for t := range p.ext.timers {
			if t.rec == rec && !t.inherited {
				return true
			}
		}
	}
	return false
}

// takeNotes takes the notes out of what a process leaves. With mu held, on the process's own turn.
func (p *Self) takeNotes(first *envelope, outer *buffer) (notes []envelope) {
	take := func(list []envelope) {
		for i := range list {
			if e := &list[i]; e.rec != nil && e.rec.kind == kindCast {
				notes = append(notes, *e)
				*e = envelope{}
			}
		}
	}
	if b := p.inner; b != nil {
		take(b.env[b.pos:])
	}
	if e := []envelope{*first}; first.rec != nil {
		take(e)
		*first = e[0]
	}
	if outer != nil {
		take(outer.env)
	}
	return notes
}

// leaveNotes hands on what a process leaves. The relations belong to the caller.
func (r *relations) leaveNotes(p *Self, notes []envelope, timers bool) {
	var list []turn.Leftover
	for i := range notes {
		list = append(list, notes[i].leftover())
	}
	waiting := len(list)
	for t := range r.timers {
		if !timers || t.typed == nil || t.every != 0 || t.isHeld() || !t.stopUnsent() {
			continue
		}
		if e, err := t.typed(); err == nil {
			l := e.leftover()
			l.Due = p.node.sched.Time(t.due)
			list = append(list, l)
		}
	}
	coldsort.Sort(list[waiting:], func(a, b turn.Leftover) int { return a.Due.Compare(b.Due) })
	if len(list) > 0 {
		r.leave(list)
	}
}

// leftover is the note in an envelope.
func (e *envelope) leftover() turn.Leftover {
	return turn.Leftover{Note: e.rec.msg.pointer(e.rec.msg.onHeap(e.parcel())), Record: e.rec, Gen: e.gen, Carried: e.annotation().carried}
}
