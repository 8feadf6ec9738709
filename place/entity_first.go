// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"context"
	"hash/maphash"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
)

// Many keys are called only once in a long time. So a node's first call to a key is a visit, which costs less:
//
//   - It goes to the entity's registered name, without a lookup. If the entity sleeps, the call waits at its shard and
//     starts it. Whatever takes long or fails returns the call as not delivered, and the caller then asks the shard.
//   - An entity that has nothing stored stops again after visits that have only read: see endVisit. Once that has
//     happened, such visits need no process at all: see shard_standin.go.
//
// A second call asks the shard for the process, and remembers the answer.

// recentKeys remembers, by their hashes, some of the keys that this node has called. A hash selects a set of several
// slots. With one slot, two keys that share it and are called in turns would evict each other, and always be new.
type recentKeys [1 << 12][8]atomic.Uint32

// add reports whether the key is new.
func (r *recentKeys) add(kind *entityKind, key string) bool {
	h := maphash.String(keySeed, key) ^ maphash.String(keySeed, kind.d.name)<<1
	set, tag := &r[h%uint64(len(r))], uint32(h>>32)
	for i := range set {
		if set[i].Load() == 0 && set[i].CompareAndSwap(0, tag) {
			return true
		}
		if set[i].Load() == tag {
			return false
		}
	}
	return set[rand.N(len(set))].Swap(tag) != tag
}

const (
	// visitWait is how long a visit waits at the shard. A caller with less than twice that left asks the shard instead.
	visitWait = 100 * time.Millisecond
	maxVisits = 10_000 // that wait on one node
	maxAtom   = 255    // characters
)

// byName returns the trial for a visit to another node, or nil. Only calls that can be resent are made that way,
// because they may be lost with a node that has just failed.
func byName[S any](ctx context.Context, l *localKind, key string, a banyan.Attempt) banyan.Trial[S] {
	node, ok := l.shardOf(key).whereIs()
	if !ok || node == l.p.node.Name() || !l.p.reaches(node) || !l.visited() {
		return nil
	}
	name := registeredName(l.uniqueName(key))
	if end, ok := a.Deadline(); !ok || time.Until(end) < 2*visitWait || utf8.RuneCountInString(name) > maxAtom {
		return nil
	}
	ref, err := banyan.At[S](banyan.Atom(name), node).Resolve(ctx)
	if err != nil {
		return nil
	}
	return &trial[S]{ref}
}

// visited reports whether the kind's entities are called by their names.
func (l *localKind) visited() bool { return l.kind.d.saving == transactional && l.kind.d.inRows() }

// waker implements turn.Waker.
type waker struct {
	p       *Placer
	waiting atomic.Int32
}

// find returns the kind and key of a registered name, or nil.
func (w *waker) find(name banyan.Atom) (*localKind, string) {
	rest, ok := strings.CutPrefix(string(name), registeredName(""))
	if !ok {
		return nil, ""
	}
	for k, l := range w.p.kinds {
		if n := len(k.d.name); len(rest) > n && rest[n] == ':' && rest[:n] == k.d.name && l.visited() && !l.shares(rest[n+1:]) {
			return l, rest[n+1:]
		}
	}
	return nil, ""
}

func (w *waker) State(name banyan.Atom) reflect.Type {
	if l, _ := w.find(name); l != nil {
		return l.kind.d.state
	}
	return nil
}

func (w *waker) Wake(name banyan.Atom, c turn.HeldCall) {
	l, key := w.find(name)
	running, ok := l.running.Load(l.shardOf(key).now().part)
	if !ok || checkKey(l.kind.d.name, key) != nil || w.waiting.Load() >= maxVisits {
		c.Return()
		return
	}
	w.waiting.Add(1)
	v, s := &visit{w: w, call: c}, running.(*shard)
	query := l.standInQuery(c.Query())
	deadline := time.Now().Add(visitWait)
	v.timer = time.AfterFunc(visitWait, func() { // also if the shard is killed
		w.waiting.Add(-1)
		c.Return()
	})
	s.do(func() {
		pid, err := s.wake(wakeForProcess{Key: key, Visit: true, Query: query}, banyan.PID{}, deadline, func() pidReply { return v })
		if err != nil {
			_ = v.Fail(err) // it cannot fail
		} else if !pid.IsZero() {
			_ = v.Reply(pid) // likewise
		}
	})
}

// visit is a call that waits at its shard.
type visit struct {
	w     *waker
	call  turn.HeldCall
	timer *time.Timer
}

func (v *visit) Reply(pid banyan.PID) error {
	v.end()
	v.call.Deliver(pid)
	return nil
}

// Fail leaves the error to the caller's next attempt, which gets it from the shard.
func (v *visit) Fail(error) error {
	v.end()
	v.call.Return()
	return nil
}

func (v *visit) end() {
	if v.timer.Stop() {
		v.w.waiting.Add(-1)
	}
}

// endVisit runs after each turn of an entity that only visits have asked for. It stops the entity if nobody could tell
// it from the next one: nothing is stored, and the process has only answered read-only calls.
func (a *activation) endVisit() {
	reads := &a.kind.absent
	if !a.readOnly || a.record.Exists || a.dirty || a.saved == nil {
		if a.record.Exists && a.turn == 1 {
			reads.likely.Store(false)
		}
		a.visiting.Store(false)
		return
	}
	inert := len(a.reminders.all()) == 0 && hooks.Inert(a.self)
	if a.turn == 1 || a.message != "" { // else it is Terminate
		reads.note(a.message, inert && !a.called && !hooks.TakeExposed(a.self))
	}
	switch {
	case !inert:
		a.visiting.Store(false)
	case a.turn == 1: // the constructor
		if !a.saved.empty() && !a.kind.startsAlike(a.saved) {
			a.visiting.Store(false)
		}
	case hooks.Queued(a.self) == 0:
		reads.likely.Store(true)
		a.stop(time.Time{})
	}
}

// startsAlike reports whether a constructor has made the same state as the last one. A state with a time or a random
// number in it would be another one after a restart.
func (l *localKind) startsAlike(s savedState) bool {
	now, err := s.fingerprint()
	if last := l.pristine.Load(); err != nil || last != nil && bytes.Equal(*last, now) {
		return err == nil
	}
	l.pristine.Store(&now)
	return false
}
