// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/turn"
)

// A holder that stops gracefully keeps the casts that its processes have not handled. The next holder fetches them
// before it starts any process, so each sender's casts stay in order. Calls are not kept: their callers are told that
// they were not delivered, and send them again.

func init() {
	banyan.RegisterCall[leftQuery]("") // it may get fields
	banyan.RegisterType[leftNotes]()
	banyan.RegisterType[leftNote]("#{}")
}

// leftNote is a cast on its way to the next holder: a leftover.Cast with its key and due time, in a released wire form.
type leftNote struct {
	Key     string
	Name    string // see leftover.Cast
	Fields  int
	Timer   bool  // it is due later
	In      int64 // when, in microseconds
	Data    []byte
	Exact   []byte `etf:",omitempty"` // see MarshalExact in package etf; earlier releases read only Data
	Carried string `etf:",omitempty"` // a carry.Set
}

func (n leftNote) isHandoff() bool { return n.Name == handoffName }

func (n leftNote) size() int { return len(n.Data) + len(n.Exact) + len(n.Carried) }

// leftQuery asks for one part of the casts, and acknowledges the parts before it. It may be repeated.
type leftQuery struct {
	Child string
	Part  int
	Token uint64 // of the asking holder; 0 from builds that do not send it
	// Protocol is the version of the asking node, or 0 before handoffProtocol.
	Protocol int `etf:",omitempty"`
}

// leftNotes is a part. An empty one is the end. From then names a node to ask instead: the asked one was to hold the
// place, and gave it up before it had fetched anything.
type leftNotes struct {
	List []leftNote
	From banyan.Atom
}

const (
	partNotes = 1000
	partBytes = 1 << 20

	keepLeft    = time.Minute     // casts that nobody fetches are dropped after that
	handOverEnd = 2 * time.Second // how long a draining node waits until all have been fetched
	askLeft     = time.Second     // for one part
	collectTime = 3 * time.Second // how long the processes wait for a node that does not answer
	leftPause   = 5 * time.Millisecond
)

// bundles holds the casts that earlier holders on this node have left.
type bundles struct {
	mu   sync.Mutex
	list map[string][]*bundle // by the name of the place, oldest first
}

// bundle is what one tenure has left. The first holder that asks for it claims it. Nobody else gets it afterwards, as
// that holder may have handled a part that it could not acknowledge.
type bundle struct {
	token    uint64
	since    time.Time
	parts    [][]leftNote // acknowledged ones are nil
	claimed  bool
	claimant uint64
}

// isExpired reports whether nobody will fetch the casts. A claimant may take keepLeft more: see collect.
func (b *bundle) isExpired() bool {
	if b.claimed {
		return time.Since(b.since) > 2*keepLeft
	}
	return time.Since(b.since) > keepLeft
}

// dropHandoffs is for a claimant that would report them as lost. The outboxes of their senders deliver those casts.
func (b *bundle) dropHandoffs() {
	for i, part := range b.parts {
		b.parts[i] = slices.DeleteFunc(part, leftNote.isHandoff)
	}
	b.parts = slices.DeleteFunc(b.parts, func(part []leftNote) bool { return len(part) == 0 }) // it would mean the end
}

// leaveCasts keeps casts, by key, for the holder after t.
func (p *Placer) leaveCasts(t *tenure, left map[string][]turn.Leftover) {
	heirs := map[string]map[string][]turn.Leftover{}
	for key, list := range left {
		name := t.heirOf(key)
		if heirs[name] == nil {
			heirs[name] = map[string][]turn.Leftover{}
		}
		heirs[name][key] = list
	}
	for name, left := range heirs {
		p.leaveCastsFor(name, t, left)
	}
}

func (p *Placer) leaveCastsFor(name string, t *tenure, left map[string][]turn.Leftover) {
	b := &bundle{token: t.token.Value(), since: time.Now()}
	size, lost := 0, 0
	var why error
	for key, list := range left {
		for _, l := range list {
			note, err := noteOf(key, l)
			if err != nil {
				lost, why = lost+1, err
				continue
			}
			last := len(b.parts) - 1
			size += note.size()
			if last < 0 || len(b.parts[last]) == partNotes || size > partBytes {
				b.parts, size, last = append(b.parts, nil), note.size(), last+1
			}
			b.parts[last] = append(b.parts[last], note)
		}
	}
	if lost > 0 {
		logqueue.Of(p.node).Error("casts lost: they cannot be sent to another node", "name", t.name, "messages", lost, "error", why)
	}
	if len(b.parts) == 0 {
		return
	}
	p.left.mu.Lock()
	defer p.left.mu.Unlock()
	if p.left.list == nil {
		p.left.list = map[string][]*bundle{}
	}
	p.left.list[name] = append(p.left.list[name], b)
}

// part answers a leftQuery. The parts of all bundles of one claimant are numbered consecutively.
func (e *bundles) part(q leftQuery) []leftNote {
	e.mu.Lock()
	defer e.mu.Unlock()
	n, mine := q.Part, false
	for _, b := range e.list[q.Child] {
		if !b.claimed && q.Part == 0 && (q.Token == 0 || b.token <= q.Token) && !b.isExpired() {
			b.claimed, b.claimant = true, q.Token
			if q.Protocol < handoffProtocol {
				b.dropHandoffs()
			}
		}
		if !b.claimed || b.claimant != q.Token {
			continue
		}
		mine = true
		clear(b.parts[:min(n, len(b.parts))])
		if n < len(b.parts) {
			list := slices.Clone(b.parts[n])
			for i := range list {
				list[i].In -= time.Since(b.since).Microseconds()
			}
			return list
		}
		n -= len(b.parts)
	}
	if mine {
		e.remove(q.Child, func(b *bundle) bool { return b.claimed && b.claimant == q.Token })
	}
	return nil
}

// remove deletes bundles. With mu held.
func (e *bundles) remove(name string, which func(*bundle) bool) {
	e.list[name] = slices.DeleteFunc(e.list[name], which)
	if len(e.list[name]) == 0 {
		delete(e.list, name)
	}
}

func (e *bundles) has(name string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.list[name]) > 0
}

// sweep drops the bundles that have waited too long. It returns how many casts still wait, and how many it dropped.
func (e *bundles) sweep() (waiting, dropped int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for name := range e.list {
		e.remove(name, func(b *bundle) bool {
			count, old := &waiting, b.isExpired()
			if old {
				count = &dropped
			}
			for _, part := range b.parts {
				*count += len(part)
			}
			return old
		})
	}
	return waiting, dropped
}

// handedOver waits until the next holders have fetched all casts.
func (p *Placer) handedOver(ctx context.Context) {
	for until := time.Now().Add(handOverEnd); time.Now().Before(until); {
		if n, _ := p.left.sweep(); n == 0 || !backoff.Sleep(ctx, leftPause) {
			return
		}
	}
}

func (leftQuery) Idempotent() bool { return true }

func (m leftQuery) Call(s *remoteServer, _ *banyan.Self) (leftNotes, error) {
	r := leftNotes{List: s.p.left.part(m)}
	if t, id, ok := s.p.treeOf(m.Child); ok && len(r.List) == 0 && m.Part == 0 {
		if c := s.p.trees[t].child(id); c != nil {
			if o := c.mine.Load(); o != nil && o.From != s.p.node.Name() && c.collected.Load() != o.Token {
				r.From = o.From
			}
		}
	}
	return r, nil
}

// collect fetches, by key, the casts that were left for t on the given nodes. A node that does not answer in time is
// asked on in the background, if late is not nil; its casts then follow newer ones.
func (p *Placer) collect(t *tenure, from []banyan.Atom, newLeftover leftover.NewFunc, late func(context.Context, []leftNote)) map[string][]turn.Leftover {
	ctx, left := p.node.Context(p.life), map[string][]turn.Leftover{}
	asked := map[banyan.Atom]bool{}
	for ; len(from) > 0; from = from[1:] {
		node, q := from[0], &leftQuery{Child: t.name, Token: t.token.Value(), Protocol: protocol.Of(p.node)}
		if asked[node] {
			continue
		}
		asked[node] = true
		next, done := p.fetch(ctx, node, q, collectTime, func(notes []leftNote) {
			for _, n := range notes {
				if l, ok := p.readNote(t.name, n, newLeftover); ok {
					left[n.Key] = append(left[n.Key], l)
				}
			}
		})
		if next != "" {
			from = append(from, next)
		}
		if !done {
			logqueue.Of(p.node).Warn("previous holder does not answer: starting without its queued casts", "name", t.name, "holder", node)
			if late != nil {
				p.work.Go(func() { p.fetch(ctx, node, q, keepLeft, func(notes []leftNote) { late(ctx, notes) }) })
			}
		}
	}
	return left
}

// fetch takes the parts from q on. It gives up when the node has not answered for the given time. A lost connection
// does not count as the node's end as long as it is a member.
func (p *Placer) fetch(ctx context.Context, node banyan.Atom, q *leftQuery, limit time.Duration, take func([]leftNote)) (next banyan.Atom, done bool) {
	for heard, tries := time.Now(), 1; time.Since(heard) < limit; tries++ {
		r, err := banyan.Call(ctx, At(node).at, *q, banyan.Timeout(askLeft))
		m, member := p.cluster.Member(node)
		switch {
		case err == nil && len(r.List) == 0:
			return r.From, true
		case err == nil:
			take(r.List)
			q.Part, heard, tries = q.Part+1, time.Now(), 0
		case errors.Is(err, banyan.ErrNoProcess) || !member || m.State.Over() || !backoff.Sleep(ctx, pause(tries)):
			return "", true
		}
	}
	return "", false
}

func noteOf(key string, l turn.Leftover) (leftNote, error) {
	c, err := leftover.Encode(l)
	n := leftNote{Key: key, Name: c.Name, Fields: c.Fields, Data: c.Data, Exact: c.Exact, Carried: c.Carried}
	if !l.Due.IsZero() {
		n.Timer, n.In = true, time.Until(l.Due).Microseconds()
	}
	return n, err
}

// encode stores the cast that p points to.
func (n *leftNote) encode(p any) (err error) {
	n.Data, n.Exact, err = leftover.Marshal(p)
	return err
}

// readNote decodes a cast, or logs why it is lost.
func (p *Placer) readNote(name string, n leftNote, newLeftover leftover.NewFunc) (turn.Leftover, bool) {
	c := leftover.Cast{Name: n.Name, Fields: n.Fields, Data: n.Data, Exact: n.Exact, Carried: n.Carried}
	l, err := c.Decode(p.node, newLeftover)
	if err != nil {
		logqueue.Of(p.node).Error("cast lost: it cannot be decoded", "name", name, "key", n.Key, "message", n.Name, "error", err)
		return l, false
	}
	if n.Timer {
		l.Due = time.Now().Add(time.Duration(n.In) * time.Microsecond)
	}
	return l, true
}

// firstLeftover returns when the first of the casts is due; the zero time means at once.
func firstLeftover(list []turn.Leftover) (at time.Time, ok bool) {
	for i, l := range list {
		if i == 0 || l.Due.Before(at) {
			at = l.Due
		}
	}
	return at, len(list) > 0
}

func withoutTimers(list []turn.Leftover) []turn.Leftover {
	return slices.DeleteFunc(list, func(l turn.Leftover) bool { return !l.Due.IsZero() })
}
