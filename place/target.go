// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// stamped is an entity, a singleton or a child of a tree, without the type of its state.
type stamped interface {
	stamper() turn.Stamper
	locate(context.Context) (target, error)
}

// receiver is a destination of posts: an entity or a singleton.
type receiver interface {
	stamped
	receivesPosts()
}

func (*Entity[S]) receivesPosts() {}
func (*Single[S]) receivesPosts() {}

// target is a receiver as the node of a sender knows it.
type target struct {
	p     *Placer // nil on a client
	c     *client // nil on a member
	d     *declaration
	space *store.Space // nil if the state is not saved
	key   string       // "" for a singleton
	part  store.Part   // of an entity
	node  banyan.Atom  // where it probably is, or ""
}

func (e *Entity[S]) locate(ctx context.Context) (target, error) {
	n := banyan.NodeOf(ctx)
	if n == nil {
		return target{}, banyan.ErrNoNode
	}
	l, err := e.kind.on(n)
	if err != nil {
		return onClient(ctx, e.kind.d, e.key, err)
	}
	shard := l.tree.shardOf(e.key)
	node, _ := shard.whereIs()
	return target{l.p, nil, e.kind.d, l.space, e.key, shard.part, node}, nil
}

func (s *Single[S]) locate(ctx context.Context) (target, error) {
	slot, err := s.slot(ctx)
	if err != nil {
		return onClient(ctx, s.d, "", err)
	}
	node, _ := slot.whereIs()
	return target{p: slot.p, d: s.d, space: slot.space, node: node}, nil
}

func (d *Destination[S]) locate(ctx context.Context) (target, error) {
	c, err := d.find(ctx)
	if err != nil {
		return target{}, err
	}
	return target{p: c.tree.p, d: c.d, space: c.space}, nil
}

// onClient returns the target if the node of ctx is a client, and otherwise err.
func onClient(ctx context.Context, d *declaration, key string, err error) (target, error) {
	if c := clientOf(banyan.NodeOf(ctx)); c != nil {
		pid, _ := c.recall(clientTarget{d: d, key: key})
		return target{c: c, d: d, key: key, node: pid.Node}, nil
	}
	return target{}, err
}

func (t target) caller() *caller {
	if t.c != nil {
		return &t.c.caller
	}
	return &t.p.caller
}

func (t target) name() string { return receiverName(t.d.name, t.key) }

// hasRows reports whether a process can commit receipts, posts and jobs with its state.
func (t target) hasRows() bool { return t.d.inRows() }

func (d *declaration) inRows() bool { return d.saving.gated() && len(d.stores) == 0 }

// checkRows explains why a feature is not available for the process.
func (t target) checkRows(feature string) error {
	switch {
	case t.hasRows():
		return nil
	case !t.d.saving.gated() && t.d.deliver == nil: // a child of a tree, which is not saved by default
		return fmt.Errorf("%w: %s needs the child %q to be declared with place.Transactional", errors.ErrUnsupported, feature, t.d.name)
	case !t.d.saving.gated():
		return fmt.Errorf("%w: %s needs %q to be declared without %s", errors.ErrUnsupported, feature, t.d.name, t.d.savingOption())
	}
	return fmt.Errorf("%w: %s needs %q to be saved in the database, and not in a place.Store", errors.ErrUnsupported, feature, t.d.name)
}

// asTarget describes the activation's own process.
func (a *activation) asTarget() target { return target{p: a.tenure.p, d: a.d, key: a.key} }
