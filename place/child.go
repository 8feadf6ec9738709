// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/childname"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/place/internal/planner"
)

// Destination addresses a child of a [Tree], on whichever node the child runs. Create one with [To], and pass it to
// [banyan.Call] or [banyan.Cast]. It is safe for concurrent use.
type Destination[S any] struct {
	//lint:ignore U1000 turn.StamperOf uses it
	stamping
	t    *Supervisor
	id   string
	last atomic.Pointer[localChild] // as the last caller's node sees it
}

var _ banyan.Via[int] = (*Destination[int])(nil)

// To returns the destination for a child of the tree t. S is the child's state type, and child is the name in its
// spec. If the child was declared with [Count], n is the number of the copy:
//
//	banyan.Call(ctx, place.To[*Reader](ingest, "reader", 7), Next{})
//
// To does not check that the child exists: a message to an unknown child fails with [ErrNoChild]. The destination
// caches its lookup, so reuse it if you send many messages.
func To[S any](t *Supervisor, child string, n ...int) *Destination[S] {
	for _, i := range n {
		child = childname.Of(child, i)
	}
	return &Destination[S]{t: t, id: child}
}

// Name returns the child's name within its tree, such as "reader/7".
func (d *Destination[S]) Name() string { return d.id }

func (d *Destination[S]) find(ctx context.Context) (*localChild, error) {
	n := banyan.NodeOf(ctx)
	if n == nil {
		return nil, banyan.ErrNoNode
	}
	if c := d.last.Load(); c != nil && c.tree.p.node == n && !c.tree.p.closing.Load() {
		return c, nil
	}
	if p, ok := placers.Load(n); ok {
		if t := p.(*Placer).trees[d.t]; t != nil {
			if c := t.child(d.id); c != nil {
				d.last.Store(c)
				return c, nil
			}
			return nil, fmt.Errorf("place: tree %q has no child %q: %w", d.t.Name(), d.id, ErrNoChild)
		}
	}
	return nil, fmt.Errorf("place: %q on %s: %w: pass it to service.Main", d.t.Name(), n.Name(), ErrNotStarted)
}

// Resolve returns a reference to the child's current process. If the child is not running yet, Resolve waits for
// it, at most until ctx is done. The reference does not follow the child through a restart or a move, so prefer
// passing d itself to [banyan.Call] or [banyan.Cast].
func (d *Destination[S]) Resolve(ctx context.Context) (banyan.Ref[S], error) {
	return refOf(d.Try(ctx, banyan.Attempt{}))
}

// Try implements [banyan.Via]. [banyan.Call] and [banyan.Cast] use it to locate the child for each delivery
// attempt. Applications do not need to call it.
func (d *Destination[S]) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[S], error) {
	c, err := d.find(ctx)
	if err != nil {
		return nil, err
	}
	return tryChild[S](ctx, c, a)
}

// soughtChild is a child, or whichever child has a key.
type soughtChild interface {
	sought
	now() *localChild
}

func (c *localChild) now() *localChild { return c }

func tryChild[S any](ctx context.Context, at soughtChild, a banyan.Attempt) (banyan.Trial[S], error) {
	c, tries := at.now(), len(a.Tried)
	if tries == 0 {
		if r := c.ref.Load(); r != nil && c.placer().reaches(r.node) {
			if t, ok := r.trial.(*trial[S]); ok {
				return t, nil
			}
		}
	} else if self, ok := ctx.(*banyan.Self); ok && a.Tried[tries-1] == self.PID() {
		return nil, fmt.Errorf("place: %q: %w", c.d.name, banyan.ErrCallingSelf) // it will not get better
	}
	if o := c.at.Load(); o != nil && o.Rest != planner.RestNone && o.Rest < planner.RestSplitting {
		return nil, c.failure.explain(fmt.Errorf("place: %q: %w: %s", c.d.name, ErrNowhere, planner.RestText(o.Rest)))
	}
	w := search{at: at, tries: tries, before: pauses(tries), try: a}
	defer w.end()
	for {
		node, err := w.next(ctx)
		c = at.now()
		if err != nil {
			return nil, c.failure.explain(err)
		}
		ref, err := banyan.At[S](banyan.Atom(c.d.key()), node).Resolve(ctx)
		switch {
		case errors.Is(err, banyan.ErrNoProcess): // it is being started again on this node
			continue
		case err != nil:
			return nil, err
		}
		t := &trial[S]{ref}
		c.ref.Store(&nodeRef{node, t})
		return t, nil
	}
}

func (c *localChild) title() string { return c.d.name }

func (c *localChild) placer() *Placer { return c.tree.p }

func (c *localChild) whereIs() (banyan.Atom, bool) {
	if o := c.at.Load(); o != nil && o.Node != "" {
		return o.Node, true
	}
	return "", false
}

func (c *localChild) changes() *pace.Latch { return c.tree.changes() }
