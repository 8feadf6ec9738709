// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/pace"
)

// placers are the nodes of this program that take part, for destinations that are known before any node is.
var placers sync.Map // *banyan.Node to *Placer

// slotOf finds this node's part in a declaration.
func slotOf(ctx context.Context, d *declaration) (*slot, error) {
	n := banyan.NodeOf(ctx)
	if n == nil {
		return nil, banyan.ErrNoNode
	}
	if p, ok := placers.Load(n); ok {
		if s := p.(*Placer).slots[d]; s != nil {
			return s, nil
		}
	}
	return nil, fmt.Errorf("place: %q on %s: %w: pass it to service.Main", d.name, n.Name(), ErrNotStarted)
}

const (
	patience   = 5 * time.Second       // how long a message without a deadline waits for its process: a cast, mostly
	firstPause = time.Millisecond      // before a process that was not reached is tried again; doubled each time
	lastPause  = 16 * time.Millisecond //
)

// sought is what runs on one node or another.
type sought interface {
	title() string
	whereIs() (banyan.Atom, bool)
	changes() *pace.Latch // opens when that has changed
	placer() *Placer
}

func (s *slot) title() string { return s.d.name }

func (s *slot) placer() *Placer { return s.p }

func (s *slot) whereIs() (banyan.Atom, bool) {
	h, ok := s.p.names.WhereIs(s.d.key())
	return h.PID.Node, ok
}

func (s *slot) changes() *pace.Latch { return s.news.Wait() }

// search looks for the node that has the place, for one try of one message.
type search struct {
	at     sought
	tries  int           // how often the process was not reached
	polls  int           // how often its node was not connected
	before time.Duration // the pauses of earlier tries: all tries of a message share one patience
	try    banyan.Attempt
	cancel context.CancelFunc
	ctx    context.Context
}

// next gives the node. It waits while there is none, and before it gives one again.
func (w *search) next(ctx context.Context) (banyan.Atom, error) {
	if w.tries > 0 {
		if err := w.rest(ctx, w.at.changes(), w.tries, pause(w.tries)); err != nil {
			return "", w.failed(err)
		}
	}
	w.tries++
	for {
		changed := w.at.changes()
		node, ok := w.at.whereIs()
		if ok && w.at.placer().reaches(node) {
			return node, nil
		}
		err := w.wait(ctx, changed, ok)
		if err != nil {
			return "", w.failed(err)
		}
	}
}

// wait waits for a change; if the process is somewhere, for a moment only: there may be a link to that node then.
func (w *search) wait(ctx context.Context, changed *pace.Latch, somewhere bool) error {
	if !somewhere {
		return changed.Wait(w.bound(ctx))
	}
	w.polls++
	return w.rest(ctx, changed, w.polls, lastPause)
}

// rest waits for a change, but no longer than the usual pause or that of the node's retryPace. The error is that ctx
// is done, or an exit signal.
func (w *search) rest(ctx context.Context, changed *pace.Latch, tries int, usual time.Duration) error {
	retries := &w.at.placer().retries
	paced := retries.begin(tries)
	defer retries.end()
	most := usual
	if deadline, ok := w.deadline(ctx); ok { // without one, the timeout is a sum of usual pauses
		most = max(usual, min(paced, time.Until(deadline)/2))
	}
	ctx = w.bound(ctx)
	moment, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	err := changed.Wait(moment)
	switch end, _ := ctx.Deadline(); {
	case err == nil:
		return nil
	case time.Until(end) < time.Millisecond: // the node's clock may be ahead of the context's timer by that
		return context.DeadlineExceeded
	case errors.Is(err, banyan.ErrTimeout) || moment.Err() != nil && ctx.Err() == nil:
		return nil // it is looked again
	}
	return err
}

// links are the nodes to which there is a link, by a version of the node's list.
type links struct {
	version uint64
	to      map[banyan.Atom]bool
}

// reaches reports whether there is a link to a node, and has one made if not. Nobody waits for that: a node that was
// paused, or is cut off, may take long to answer, and what it has may be elsewhere before.
func (p *Placer) reaches(node banyan.Atom) bool {
	if node == p.node.Name() {
		return true
	}
	version := hooks.NodesVersion(p.node)
	l := p.links.Load()
	if l == nil || l.version != version {
		l = &links{version, map[banyan.Atom]bool{}}
		for _, n := range p.node.Nodes() {
			l.to[n] = true
		}
		p.links.Store(l)
	}
	if l.to[node] {
		return true
	}
	if _, dialled := p.dials.LoadOrStore(node, true); !dialled {
		go func() {
			defer p.dials.Delete(node)
			ctx, cancel := context.WithTimeout(p.life, patience)
			defer cancel()
			_ = p.node.Connect(ctx, node) // who waits asks again
		}()
	}
	return false
}

// pause is how long a message waits after so many tries.
func pause(tries int) time.Duration { return backoff.Nth(tries-1, firstPause, lastPause) }

// pauses are those of all tries of a message so far.
func pauses(tries int) (sum time.Duration) {
	for i := 1; i < tries; i++ {
		sum += pause(i)
	}
	return sum
}

// bound is ctx, which has an end.
func (w *search) bound(ctx context.Context) context.Context {
	if w.ctx == nil {
		if t, ok := w.deadline(ctx); ok { // that of banyan.Within moves with the clock
			w.ctx, w.cancel = context.WithDeadline(ctx, t)
		} else {
			w.ctx, w.cancel = context.WithTimeout(ctx, patience-w.before)
		}
	}
	return w.ctx
}

func (w *search) deadline(ctx context.Context) (time.Time, bool) {
	if t, ok := w.try.Deadline(); ok {
		return t, true
	}
	return ctx.Deadline()
}

func (w *search) end() {
	if w.cancel != nil {
		w.cancel()
	}
}

func (w *search) failed(err error) error {
	if cause := w.at.placer().store.Unavailable(); cause != nil && errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("place: %q: %w: %w: %w", w.at.title(), ErrNowhere, banyan.ErrTimeout, cause)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("place: %q: %w: %w", w.at.title(), ErrNowhere, banyan.ErrTimeout)
	}
	return fmt.Errorf("place: %q: %w: %w", w.at.title(), ErrNowhere, err)
}

// refOf returns the target of a trial.
func refOf[S any](t banyan.Trial[S], err error) (banyan.Ref[S], error) {
	if err != nil {
		return banyan.Ref[S]{}, err
	}
	return t.Target(), nil
}
