// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/turn"
)

// A departure is the stop of a server whose queued casts go to a successor. The server stops after its current turn,
// runs Terminate, and is then parked: its mailbox still accepts messages, until all senders know that it leaves.

// These are the gens of a local cast to a Ref or a name, as opposed to a Via. See also timerCast.
const (
	// directCast is meant for this very process, like those of a goroutine that reads its connection. A successor would
	// read the same input again, so the cast cannot move.
	directCast = timerCast + 1 + iota
	// ownCast was sent by the process's own turn. It can move if the state does.
	ownCast
)

func directGen(sender, receiver *Self) uint32 {
	if sender == receiver {
		return ownCast
	}
	return directCast
}

// canMove reports whether the cast in e could go to a successor on another node.
func (e *envelope) canMove() bool { return e.gen != directCast && e.rec.wire.Load() != nil }

// courier takes the casts of a departing server. Its methods are called on the server's turn, in this order.
type courier interface {
	// Accepts reports whether the queued casts can go to the successor.
	Accepts(casts []turn.Leftover) bool
	// Declined ends the departure: the server has messages that only it can handle, and continues.
	Declined()
	// Terminating precedes Terminate.
	Terminating()
	// Park follows Terminate. The server exits when it returns.
	Park()
	// Take replaces the function of the option Leftovers. It is also called after a crash, and on any goroutine
	// after a kill in Terminate.
	Take(casts []turn.Leftover)
}

// departure is guarded by the server's mu.
type departure struct {
	courier
	reason error
	sealed bool // the mailbox refuses casts that cannot go to another node
}

func (p *Self) depart(reason error, c courier) {
	p.mu.Lock()
	if !p.dead.Load() && !p.ending {
		p.related().departure = &departure{courier: c, reason: reason}
	}
	p.mu.Unlock()
	p.stopAfterTurn()
}

// departing returns the departure, or nil. With mu held.
func (p *Self) departing() *departure {
	if p.ext == nil {
		return nil
	}
	return p.ext.departure
}

// refuses reports whether a process that is leaving no longer takes a message. With mu held.
func (p *Self) refuses(e *envelope) bool {
	if d := p.departing(); d != nil && d.sealed && e.rec.kind == kindCast && !e.canMove() {
		return true
	}
	return p.dead.Load()
}

// stays cancels a departure that would lose queued messages. It is called between turns, before finish.
func (p *Self) stays() bool {
	p.mu.Lock()
	d := p.departing()
	if d == nil || p.dead.v.Load() != endsAfterTurn {
		p.mu.Unlock()
		return false
	}
	casts, portable := p.queuedCasts()
	d.sealed = portable
	p.mu.Unlock()
	if portable && d.Accepts(casts) {
		return false
	}
	p.mu.Lock()
	stays := p.dead.v.CompareAndSwap(endsAfterTurn, endsLater)
	if stays {
		p.ext.departure = nil
	}
	p.mu.Unlock()
	if stays {
		d.Declined()
	}
	return stays
}

// queuedCasts returns the casts in the mailbox, except those of timers. portable is false if it has a plain message, or
// a cast that cannot move. With mu held, on the server's turn.
func (p *Self) queuedCasts() (casts []turn.Leftover, portable bool) {
	var queues [][]envelope
	if b := p.inner; b != nil {
		queues = append(queues, b.env[b.pos:])
	}
	if p.firstState == firstFull {
		queues = append(queues, []envelope{p.first})
	}
	if p.outer != nil {
		queues = append(queues, p.outer.env)
	}
	for _, queue := range queues {
		for i := range queue {
			e := &queue[i]
			if e.gen == timerCast || countUnanswered(queue[i:i+1]) == 0 {
				continue
			}
			if e.rec.kind != kindCast || !e.canMove() {
				return nil, false
			}
			casts = append(casts, e.leftover())
		}
	}
	return casts, true
}

// park keeps a departing server's mailbox open. Its goroutines stop meanwhile, unless they may have replies to give.
func (p *Self) park(d *departure) {
	if p.owed() == 0 {
		p.life().end()
	}
	d.Park()
}

// Depart stops a server before its next message, and gives its queued casts to c. It interrupts nothing.
func (internals) Depart(p *Self, reason error, c courier) { p.depart(reason, c) }

// WatchGoroutines has f called with 1 before each goroutine of Go starts, and with -1 when it has returned. Call it
// first in the constructor.
func (internals) WatchGoroutines(p *Self, f func(delta int32)) { p.life().watch = f }

// IsDirect reports whether another goroutine of the node has sent a leftover to the process's Ref or name.
func (internals) IsDirect(l turn.Leftover) bool { return l.Gen == directCast }

// IsOwn reports whether the process's own turn has sent a leftover to its Ref or name.
func (internals) IsOwn(l turn.Leftover) bool { return l.Gen == ownCast }

// MoveTimers says that the timers of CastAfter will go to a successor, so that their messages must be registered. The
// types that the constructor has used are exempt, because the successor's uses them again. The result reports whether
// a leftover of a timer moves. Call it at the end of the constructor.
func (internals) MoveTimers(p *Self) (moves func(turn.Leftover) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var exempt []*record
	if !p.dead.Load() {
		p.related().movesTimers = true
		exempt = p.ext.startTimers
	}
	return func(l turn.Leftover) bool { return !slices.Contains(exempt, recordOfLeftover(l)) }
}

func (p *Self) noteStartTimer(rec *record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.dead.Load() && !slices.Contains(p.related().startTimers, rec) {
		p.ext.startTimers = append(p.ext.startTimers, rec)
	}
}

func (p *Self) movesTimer(rec *record) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ext != nil && p.ext.movesTimers && !slices.Contains(p.ext.startTimers, rec)
}

// DueOf returns when a timer fires, or has fired.
func (internals) DueOf(t *Timer) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.p.node.sched.Time(t.due)
}

// MessageOf is NewMessage for a leftover. It reports false if the server cannot handle that.
func (internals) MessageOf(p *Self, l turn.Leftover) (Message, bool) {
	l.Gen = timerCast
	e, ok := p.envelopeOf(l)
	return Message{&e, true}, ok
}
