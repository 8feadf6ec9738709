// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
)

// takeTime is how long a node waits for the one that has a process to let go of it. That one has lingerTime,
// stopTime for the last replies, and leaveTime.
const takeTime = lingerTime + leaveTime + 2*stopTime

const _ = uint64(ops.MoveTimeout - 3*takeTime) // the caller of a move waits long enough

// wish is somebody's word that a node is to take a process from the one that has it. next is that of somebody else.
type wish struct {
	done  chan error
	ended atomic.Bool // nobody waits for it any more
	next  *wish
}

// waits reports whether anybody still waits for one of the wishes.
func (w *wish) waits() bool {
	for ; w != nil; w = w.next {
		if !w.ended.Load() {
			return true
		}
	}
	return false
}

// move moves a singleton, or children of a tree, to the node named to, and waits until they have started there.
// See [Remote.Move].
func (p *Placer) move(ctx context.Context, name string, to banyan.Atom) error {
	fail := func(err error) error { return fmt.Errorf("place: move %q to %s: %w", name, to, err) }
	if t, child, ok := p.treeOf(name); ok {
		return t.Move(p.node.Context(ctx), child, to)
	}
	s := p.slotNamed(name)
	if s == nil {
		return fail(ErrNotStarted)
	}
	if to != p.node.Name() {
		return At(to).Move(p.node.Context(ctx), name, to)
	}
	if err := s.d.suits(p.cluster.Self()); err != nil {
		return fail(err)
	}
	if !s.able() {
		return fail(errTakesNothing)
	}
	if s.holds.Load() && s.wanted() {
		return nil
	}
	w := &wish{done: make(chan error, 1), next: s.wish.Load()}
	for !s.wish.CompareAndSwap(w.next, w) {
		w.next = s.wish.Load()
	}
	s.wake()
	ctx, cancel := context.WithTimeout(ctx, 2*takeTime)
	defer cancel()
	var err error
	select {
	case err = <-w.done:
	case <-ctx.Done():
		w.ended.Store(true)
		err = context.Cause(ctx)
	}
	if err != nil {
		return fail(err)
	}
	return nil
}

func (p *Placer) slotNamed(name string) *slot {
	for d, s := range p.slots {
		if d.name == name {
			return s
		}
	}
	return nil
}

// moved tells who has asked for it what has become of that.
func (s *slot) moved(err error) {
	for ; s.moving != nil; s.moving = s.moving.next {
		s.moving.done <- err // it has room for one
	}
}

// settled is moved, also for a wish that nobody has begun to carry out.
func (s *slot) settled(err error) {
	s.moved(err)
	s.moving = s.wish.Swap(nil)
	s.moved(err)
}

// takesOver reports whether this node takes the process from the one that has it, without being asked. It looks once
// each time that it comes back: what was moved by hand stays.
func (s *slot) takesOver(from banyan.Atom, now time.Time) bool {
	if !s.d.want.Takeover || !s.back || now.Before(s.barred) {
		return false
	}
	s.back = preference(s.d.prefer, s.p.node.Name()) < preference(s.d.prefer, from)
	return s.back
}

// take has the node that has the process give it up, and takes its place. The claim for that is a name as well: all
// nodes hear of names in one order, so whoever sees the place free has seen who is to have it.
func (s *slot) take(self *banyan.Self) (token db.Token, wait time.Duration, err error) {
	names, until := s.p.names, time.Now().Add(takeTime)
	_, failed := names.Register(self, s.d.claim(), self.PID())
	if errors.Is(failed, db.ErrNameTaken) { // by another node that takes it: that one is first
		return token, turnTime, nil
	}
	if failed != nil {
		s.moved(failed)
		return token, idleTime, nil
	}
	defer s.p.work.Go(func() { // in the background: the process is to start
		_ = names.Unregister(s.p.node.Context(context.Background()), s.d.claim()) // or later
	})
	for {
		if token, ok := s.accept(self); ok {
			return token, 0, nil
		}
		if _, taken := names.WhereIs(s.d.key()); !taken {
			token, failed = names.Register(self, s.d.key(), self.PID())
			if failed == nil {
				return token, 0, nil
			}
			if !errors.Is(failed, db.ErrNameTaken) {
				break
			}
		}
		if !s.wanted() {
			failed = errTakesNothing
			break
		}
		if !time.Now().Before(until) {
			failed = fmt.Errorf("the current holder did not release it: %w", banyan.ErrTimeout)
			break
		}
		if err := s.next(self, turnTime); err != nil {
			return token, 0, err
		}
	}
	s.moved(failed)
	return token, idleTime, nil
}
