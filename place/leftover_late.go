// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/hint"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/typereg"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // they may get fields
	banyan.RegisterCall[lateNotes]("")
	banyan.RegisterCall[sentOn]("")
}

// A note from another node may be on its way while its entity falls asleep, or leaves. Its sender hears nothing of
// that, so this node sends the note after the entity. The sender's node finds another process for its next note. Before
// that goes out it asks this node whether all before it were sent on: so notes stay in order.

const (
	maxLate    = 10_000           // notes that wait to be sent on
	lateBatch  = 1000             // of them are sent at one time
	formerTime = 10 * time.Second // for which a node remembers entities that have ended, at least
	maxFormer  = 1 << 16          // how many, in each of the two maps
)

// entityID is one entity of all kinds.
type entityID struct {
	kind *entityKind
	key  string
}

// lateNote came for an entity that had ended; or somebody wants to know when those before it were sent on.
type lateNote struct {
	asks    func()
	to      entityID
	note    any
	carried carry.Set
}

// lateNotes brings such notes to the shard.
type lateNotes struct{ List []leftNote }

// takeLate is told of all casts that found nobody.
func (p *Placer) takeLate(to banyan.PID, note any, carried carry.Set) {
	var id entityID
	if a := p.placed.get(to); a != nil && a.kind != nil { // it has exited just now
		id = entityID{a.kind.kind, a.key}
	} else if former, ok := recentOf(p).former.get(to); ok {
		id = former
	} else {
		return
	}
	select {
	case p.late <- lateNote{to: id, note: note, carried: carried}:
	default:
		p.lostLate(id, 1, banyan.ErrMailboxFull)
	}
}

func (p *Placer) lostLate(id entityID, n int, err error) {
	logqueue.Of(p.node).Error("place: messages lost: they arrived after their entity had moved", "name", id.kind.entityName(id.key), "messages", n, "error", err)
}

// sendAfter sends late notes after their entities. Those of a shard stay in order.
func (p *Placer) sendAfter(life context.Context) {
	tick := doze.Of(p.node).NewTimer(formerTime)
	defer tick.Stop()
	for {
		select {
		case <-life.Done():
			return
		case <-tick.C:
			tick.Reset(formerTime)
			recentOf(p).former.age()
			if _, dropped := p.left.sweep(); dropped > 0 {
				logqueue.Of(p.node).Error("casts lost: the next holder did not fetch them", "messages", dropped)
			}
		case first := <-p.late:
			shards := map[*localChild][]lateNote{}
			var asks []func()
			for n, more := first, true; more; {
				if n.asks != nil {
					asks = append(asks, n.asks)
					break
				}
				to := p.kinds[n.to.kind].tree.shardOf(n.to.key)
				shards[to] = append(shards[to], n)
				if len(shards[to]) == lateBatch {
					break
				}
				select {
				case n = <-p.late:
				default:
					more = false
				}
			}
			var work sync.WaitGroup
			for _, list := range shards {
				work.Go(func() { p.sendTo(p.node.Context(life), list) })
			}
			work.Wait()
			for _, answer := range asks {
				answer()
			}
		}
	}
}

// sentOn asks whether all notes that came from the caller's node before this, and found nobody, were sent on.
type sentOn struct{}

// Idempotent: it only asks.
func (sentOn) Idempotent() bool { return true }

// Call answers when they were.
func (sentOn) Call(s *remoteServer, self *banyan.Self) (bool, error) {
	if len(s.p.kinds) == 0 {
		return true, nil
	}
	later := banyan.Defer[bool](self)
	answer := func() { _ = later.Reply(true) } // nobody may wait any more
	select {
	case s.p.late <- lateNote{asks: answer}:
	default: // it loses some
		answer()
	}
	return false, nil
}

// settle waits until what this node has sent to an entity's process of before has come to where it is now. If that
// node does not tell soon, it is gone or has much to do: then it may come later.
func (p *Placer) settle(ctx context.Context, before banyan.Atom) {
	if before == p.node.Name() {
		return // who sends here hears that nobody was there
	}
	if at, silent := p.silent.Load(before); silent && time.Since(at.(time.Time)) < patience {
		return // it had thousands of entities, perhaps
	}
	end, ok := ctx.Deadline()
	hasty := ok && time.Until(end) < askLeft // then the time may be over though the node answers
	ctx, cancel := context.WithTimeout(ctx, askLeft)
	defer cancel()
	_, err := banyan.Call(banyan.NoConnect(ctx), At(before).at, sentOn{})
	if !hasty && (errors.Is(err, banyan.ErrTimeout) || errors.Is(err, context.DeadlineExceeded)) {
		p.silent.Store(before, time.Now())
	}
}

func (p *Placer) sendTo(ctx context.Context, list []lateNote) {
	var notes []leftNote
	for _, l := range list {
		n, err := lateNoteOf(l)
		if err != nil {
			p.lostLate(l.to, 1, err)
			continue
		}
		notes = append(notes, n)
	}
	p.sendNotes(ctx, list[0].to.kind, notes)
}

// sendNotes sends notes that came from elsewhere to the shards of their entities, in order.
func (p *Placer) sendNotes(ctx context.Context, k *entityKind, notes []leftNote) {
	if len(notes) == 0 {
		return
	}
	// All were of one shard. If that has been split, its successor passes on those of the others.
	shard := p.kinds[k].shardOf(notes[0].Key)
	if node, held := shard.whereIs(); !held || !takesHandoffs(p.node, node) {
		notes = slices.DeleteFunc(notes, leftNote.isHandoff)
	}
	if len(notes) == 0 {
		return
	}
	if _, err := banyan.Call(ctx, shard, lateNotes{notes}, banyan.Timeout(patience)); err != nil {
		p.lostLate(entityID{k, notes[0].Key}, len(notes), err)
	}
}

// lateNoteOf encodes a late cast, which is a value of its type, a term, or a term with hints.
func lateNoteOf(l lateNote) (n leftNote, err error) {
	late, hinted := l.note.(hint.Late)
	if hinted {
		l.note = late.Term
	}
	if t := reflect.TypeOf(l.note); t != nil {
		if name, form, ok := typereg.Name(t); ok {
			if form == typereg.Struct {
				name = "%" + name
			}
			n = leftNote{Key: l.to.key, Name: name, Fields: typereg.Fields(t), Carried: string(l.carried)}
			p := reflect.New(t)
			p.Elem().Set(reflect.ValueOf(l.note))
			err = n.encode(p.Interface())
			return n, err
		}
	}
	n, err = lateTermOf(l)
	if err != nil || !hinted {
		return n, err
	}
	// A cast that this build cannot decode is forwarded as its term: the next holder may know it.
	if typed, ok := l.to.kind.leftover(n.Name, n.Fields); ok && late.Into(typed.Note) == nil {
		err = n.encode(typed.Note)
	}
	return n, err
}

// lateTermOf reads the name of a cast from its term.
func lateTermOf(l lateNote) (n leftNote, err error) {
	n.Key, n.Carried = l.to.key, string(l.carried)
	n.Data, err = etf.Marshal(l.note)
	if err != nil {
		return n, err
	}
	term, _, err := etf.DecodeTerm(n.Data, etf.DefaultLimits())
	if err != nil {
		return n, err
	}
	switch t := term.(type) {
	case etf.Atom:
		n.Name = string(t)
		return n, nil
	case etf.Tuple:
		if len(t) > 0 {
			if tag, ok := t[0].(etf.Atom); ok {
				n.Name, n.Fields = string(tag), len(t)-1
				return n, nil
			}
		}
	case etf.Map:
		if name, ok := t.Get(etf.Atom("__struct__")); ok {
			if name, ok := name.(etf.Atom); ok {
				n.Name = "%" + string(name)
				return n, nil
			}
		}
	}
	return n, errors.New("it is not an entity message")
}

// Call gives the casts to their entities, and starts those that sleep.
func (m lateNotes) Call(s *shard, self *banyan.Self) (bool, error) {
	var others []leftNote
	for _, n := range m.List {
		if store.PartOf(n.Key, s.part.Of) != s.part {
			others = append(others, n)
			continue
		}
		if l, ok := s.p.readNote(s.kind.d.name, n, s.kind.leftover); ok {
			e := s.entity(n.Key)
			e.todo().left = append(e.todo().left, l)
			s.advance(e)
		}
	}
	if len(others) > 0 {
		answerAside(self, func(ctx context.Context) (bool, error) {
			s.p.sendNotes(context.WithoutCancel(ctx), s.kind, others)
			return true, nil
		})
	}
	return true, nil
}
