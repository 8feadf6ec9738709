// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/planner"
)

func init() {
	banyan.RegisterError("place.no_child", ErrNoChild)
	banyan.RegisterError("place.no_sender", ErrNoSender)
	banyan.RegisterError("place.not_saved", ErrNotSaved)
	banyan.RegisterError("place.state_too_large", ErrStateTooLarge)
	banyan.RegisterError("place.key_reused", ErrKeyReused)
	banyan.RegisterError("place.invalid_key", ErrInvalidKey)
	banyan.RegisterError("place.outbox_full", ErrOutboxFull)
	banyan.RegisterError("place.inbox", errInbox)
}

// explain reports where the named process runs and why. See [Remote.Explain].
func (p *Placer) explain(ctx context.Context, name string) (Explanation, error) {
	if t, child, ok := p.treeOf(name); ok {
		if k := p.kindOf(t, child); k != nil {
			i, err := k.describe(p.node.Context(ctx), child)
			return explanationOf(i), err
		}
		return t.Explain(p.node.Context(ctx), child)
	}
	s := p.slotNamed(name)
	if s == nil {
		return Explanation{}, fmt.Errorf("place: explain %q: %w", name, ErrNotStarted)
	}
	e := Explanation{Name: name, State: "no node holds it at the moment"}
	if h, ok := p.names.WhereIs(s.d.key()); ok {
		e.Node, e.Token, e.State = h.PID.Node, h.Token, "it runs"
	}
	process := s.d.want
	process.Name, process.On = name, e.Node
	for _, n := range s.d.prefer {
		process.Prefer = append(process.Prefer, []banyan.Atom{n})
	}
	var members []planner.Member
	for m := range p.cluster.Members() {
		if !m.State.Over() {
			c := planner.MemberOf(m)
			c.Weight, c.Load, c.Capacity = 0, 0, 0 // singletons do not look at these
			members = append(members, c)
		}
	}
	for _, r := range planner.Explain(members, []planner.Process{process}, name) {
		e.Nodes = append(e.Nodes, Candidate(r))
	}
	return e, nil
}

// stopNamed gracefully stops the named tree or children. See [Remote.Stop].
func (p *Placer) stopNamed(ctx context.Context, name string) error {
	return p.tell(ctx, name, (*Supervisor).Stop)
}

// restartNamed restarts the named tree or children. See [Remote.Restart].
func (p *Placer) restartNamed(ctx context.Context, name string) error {
	return p.tell(ctx, name, (*Supervisor).Restart)
}

func (p *Placer) tell(ctx context.Context, name string, do func(*Supervisor, context.Context, string) error) error {
	if t, child, ok := p.treeOf(name); ok {
		return do(t, p.node.Context(ctx), child)
	}
	if p.slotNamed(name) != nil {
		return fmt.Errorf("place: %q is a singleton, which always runs: only trees and their children can be stopped", name)
	}
	return fmt.Errorf("place: %q: %w", name, ErrNotStarted)
}

// treeOf finds the tree of a name, and the child's name within it; "" is the tree itself.
func (p *Placer) treeOf(name string) (t *Supervisor, child string, ok bool) {
	for t := range p.trees {
		if rest, is := strings.CutPrefix(name+"/", t.Name()+"/"); is {
			return t, strings.TrimSuffix(rest, "/"), true
		}
	}
	return nil, "", false
}

// Explain reports where a process runs, and ranks the nodes as candidates for it. name is the name of a singleton
// or a tree, a child such as "ingest/reader/7", or an entity such as "cart/user-42". Explain returns
// [ErrNotStarted] if the node of r does not declare it, and [ErrNoChild] if the tree has no such child.
func (r Remote) Explain(ctx context.Context, name string) (Explanation, error) {
	return r.ops.Command(ctx, ops.Explain, name)
}

// Stop gracefully stops a tree or some of its children, which stay stopped until [Remote.Restart] is called. name
// is a tree such as "ingest", all copies of a child such as "ingest/reader", or one copy such as "ingest/reader/7".
// A singleton cannot be stopped. Stop waits for at most a minute; see [Supervisor.Stop].
func (r Remote) Stop(ctx context.Context, name string) error {
	_, err := r.ops.Command(ctx, ops.Stop, name)
	return err
}

// Restart restarts a tree or some of its children, whether they are stopped or running, and returns when they run.
// name has the same form as for [Remote.Stop]. Restart waits for at most a minute; see [Supervisor.Restart].
func (r Remote) Restart(ctx context.Context, name string) error {
	_, err := r.ops.Command(ctx, ops.Restart, name)
	return err
}

func (s *remoteServer) Command(self *banyan.Self, what ops.PlaceCommand, name string) (Explanation, error) {
	later := banyan.Defer[Explanation](self)
	s.p.work.Go(func() {
		e, err := s.p.command(what, name)
		if err != nil {
			_ = later.Fail(err) // nobody may wait any more
			return
		}
		_ = later.Reply(e)
	})
	return Explanation{}, nil
}

func (p *Placer) command(what ops.PlaceCommand, name string) (e Explanation, err error) {
	ctx, cancel := context.WithTimeout(p.node.Context(p.life), requestTime)
	defer cancel()
	switch what {
	case ops.Explain:
		e, err = p.explain(ctx, name)
	case ops.Stop:
		err = p.stopNamed(ctx, name)
	case ops.Restart:
		err = p.restartNamed(ctx, name)
	default:
		err = errors.New("place: unknown request: this node runs an older build")
	}
	return e, err
}
