// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/logs"
	"github.com/banyan-go/banyan/place/internal/store"
)

// tenure is the time in which this node holds a singleton, a child of a tree or a shard under one token. It outlives
// restarts of the process. The entities of a shard are activations of the shard's tenure.
type tenure struct {
	p      *Placer
	name   string
	tree   *Supervisor // nil for a singleton
	token  db.Token
	store  *store.Shard // nil if nothing is saved
	outbox *courier     // nil unless its processes commit rows
	// Both are nil unless it is a shard that has an outbox.
	logbook   *logs.Book
	registrar *registrar
	lost      atomic.Bool
	lasting   atomic.Bool // see noteLastingWork

	linger atomic.Pointer[linger] // nil unless a move has asked for the tenure to end
	owed   owedReplies
	// closed says that a leaving shard is out of time for calls that defer their replies.
	closed atomic.Bool

	unanswered unansweredPosts

	mu      sync.Mutex
	live    map[*activation]struct{} // not stopped yet
	unsaved error                    // the first state that was lost on the way out
	changed pace.News                // that live has shrunk
}

// newTenure begins a tenure whose states have the format f, which may be nil.
func (p *Placer) newTenure(name string, token db.Token, f *format, space *store.Space, shard store.Part) *tenure {
	t := &tenure{p: p, name: name, token: token, live: map[*activation]struct{}{}}
	if space != nil {
		t.store = space.ShardFor(shard, token.Value())
		if f.d.inRows() {
			t.outbox = newCourier(t, f.d)
		}
		for _, l := range p.kinds {
			if l.format == f && t.outbox != nil {
				t.logbook, t.registrar = logs.NewBook(l.logs, t.outbox, t.store, token.Value()), newRegistrar(t.outbox, l, shard)
				p.office.spawn(t.logbook.Run)
				t.store.OnRelease = func() { t.registrar.release() }
			}
		}
	}
	return t
}

func (t *tenure) valid() bool { return !t.lost.Load() && t.token.Valid() }

func (t *tenure) add(a *activation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.live[a] = struct{}{}
}

func (t *tenure) remove(a *activation) {
	t.mu.Lock()
	delete(t.live, a)
	t.mu.Unlock()
	t.changed.Tell()
}

func (t *tenure) activations() []*activation {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.live))
}

// kill kills all processes: the place is lost.
func (t *tenure) kill() {
	t.lost.Store(true)
	t.outbox.stop()
	t.killActivations()
}

func (t *tenure) killActivations() {
	for _, a := range t.activations() {
		a.kill()
	}
}

// await waits until at most n activations are left.
func (t *tenure) await(ctx context.Context, n int) error {
	for {
		changed := t.changed.Wait()
		t.mu.Lock()
		left := len(t.live)
		t.mu.Unlock()
		if left <= n {
			return nil
		}
		if err := changed.Wait(ctx); err != nil {
			return err
		}
	}
}

// reportLoss logs changes that were acknowledged and could not be saved, and keeps the error for Move and Drain.
func (t *tenure) reportLoss(name string, cause error) {
	logqueue.Of(t.p.node).Error("state changes lost: the last save failed", "name", name, "error", cause)
	err := fmt.Errorf("%q: %w: %w", name, ErrNotSaved, cause)
	if t.p.cluster.Cluster.Self().State == cluster.Draining { // for a wrong clock, no drain would take it
		t.p.losses.add(err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unsaved == nil {
		t.unsaved = err
	}
}

// takeLoss returns the text of the first loss since the last call, for another node. It is "" if there was none.
func (t *tenure) takeLoss() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.unsaved
	t.unsaved = nil
	if err == nil {
		return ""
	}
	return err.Error()
}

// reportedLoss is the error for a text of takeLoss.
type reportedLoss string

func (e reportedLoss) Error() string { return string(e) }
func (e reportedLoss) Unwrap() error { return ErrNotSaved }

func lossOf(text string) error {
	if text == "" {
		return nil
	}
	return reportedLoss(text)
}

// losses counts the states that were lost on this node while it was draining.
type losses struct {
	mu    sync.Mutex
	first error
	count int
}

func (l *losses) add(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count++
	if l.first == nil {
		l.first = err
	}
}

// take returns the losses since the last call.
func (l *losses) take() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err, count := l.first, l.count
	l.first, l.count = nil, 0
	if count > 1 {
		return errors.Join(err, fmt.Errorf("and %d more, which the log lists", count-1))
	}
	return err
}

// forgetLosses keeps the losses of a drain that was undone from failing the next one.
func (p *Placer) forgetLosses() {
	if p.cluster.Cluster.Self().State == cluster.Up {
		_ = p.losses.take() // they have been logged
	}
}

// startFailure remembers why a singleton or child last failed to start on this node, for its callers.
type startFailure struct{ last atomic.Pointer[error] }

func (f *startFailure) set(err error) {
	if err == nil {
		f.last.Store(nil)
	} else {
		f.last.Store(&err)
	}
}

// explain adds the start error to the error of a caller that did not find the process.
func (f *startFailure) explain(err error) error {
	if last := f.last.Load(); last != nil {
		return turn.Verdict{Err: fmt.Errorf("%w; its last start on this node failed: %w", err, hooks.Nested(*last))}
	}
	return err
}
