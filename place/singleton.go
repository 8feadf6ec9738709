// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
)

// Placed is a declaration that can be passed to [Start] or service.Main, such as the result of [Entities],
// [Singleton], [Tree], [Jobs], [Cron], [KeyLog.Consume] or [Bundle].
type Placed interface{ placed() *declaration }

// Prefer applies to [Singleton] and [Child]. It lists the nodes on which the process should start, in order of
// preference. If none of them is available, the process starts on another node. It does not move back when a
// preferred node returns, unless it also has [Takeover].
func Prefer(nodes ...banyan.Atom) Option {
	nodes = append([]banyan.Atom(nil), nodes...)
	return option{"Prefer", func(d *declaration) { d.prefer = nodes }}
}

// Takeover applies to a [Singleton] or [Child] that has [Prefer]. It moves the process to a preferred node when
// that node starts or its drain is undone, if the node ranks higher in Prefer than the current one. Nodes that are
// not listed rank last. The process stops before it starts on the new node, and keeps its saved state.
func Takeover() Option { return option{"Takeover", func(d *declaration) { d.want.Takeover = true }} }

// Single is a reference to a singleton: a server with state S that runs on one node of the cluster at a time.
// Declare one with [Singleton]. Use it as the destination of [banyan.Call], [banyan.Cast] or [Post] on any node
// that has passed it to [Start].
type Single[S any] struct {
	//lint:ignore U1000 turn.StamperOf uses it
	stamping
	d    *declaration
	last atomic.Pointer[slot] // of the last caller's node
}

var _ banyan.Via[int] = (*Single[int])(nil)

// Singleton declares a server that runs on one node of the cluster at a time, and fails over to another if that
// node is lost. It has at most one valid holder: see [Token]. The name must be unique among all declarations. Pass
// the result to [Start] or service.Main on every node.
//
// start is the constructor, as for [banyan.Spawn]. It is called each time the singleton starts on a node, and its
// context is canceled if that node stops holding the singleton. The state is saved, and each turn is a transaction:
// see [Transactional]. To keep the state only in memory, pass [Unsaved].
//
// When the singleton is stopped, its current turn has five seconds to finish, and Terminate has another five. To
// set other limits, use a [Tree] with supervisor.Shutdown.
func Singleton[S any](name string, start func(context.Context, *banyan.Self) (S, error), opts ...Option) *Single[S] {
	s := &Single[S]{d: declareSaved(name).with(opts).withConstructor(constructorOf(start))}
	s.d.deliver, s.d.where = delivererOf(func(string) banyan.Dest[S] { return s }), s.where
	s.d.dest = func(string) any { return s }
	s.d.resolve = func(ctx context.Context, _ string) (banyan.PID, error) {
		return banyan.Call(ctx, s, pidQuery[S]{})
	}
	banyan.RegisterCall[pidQuery[S]]("%banyan_pid")
	return s
}

// pidQuery is how a member finds a singleton or a shard for a client: its own reference has only a name.
type pidQuery[S any] struct{}

func (pidQuery[S]) MessageLabel() string { return "lookup" }

func (pidQuery[S]) Idempotent() bool { return true }
func (pidQuery[S]) ReadOnly() bool   { return true }

func (pidQuery[S]) Call(_ S, self *banyan.Self) (banyan.PID, error) { return self.PID(), nil }

// slot returns the part of ctx's node in the singleton.
func (s *Single[S]) slot(ctx context.Context) (*slot, error) {
	if last := s.last.Load(); last != nil && last.p.node == banyan.NodeOf(ctx) && !last.p.closing.Load() {
		return last, nil
	}
	found, err := slotOf(ctx, s.d)
	if err == nil {
		s.last.Store(found)
	}
	return found, err
}

func (s *Single[S]) where(ctx context.Context, _ string) (banyan.Atom, error) {
	slot, err := s.slot(ctx)
	if err != nil {
		return "", err
	}
	if node, ok := slot.whereIs(); ok {
		return node, nil
	}
	return "", ErrNowhere
}

func (s *Single[S]) placed() *declaration { return s.d }

// Name returns the name that was passed to [Singleton].
func (s *Single[S]) Name() string { return s.d.name }

// String returns the name of the singleton.
func (s *Single[S]) String() string { return s.d.name }

// Resolve returns a reference to the singleton's process. If no node holds the singleton, Resolve waits until one
// does or ctx is done. The reference does not follow the singleton to another node, so prefer to pass s itself to
// [banyan.Call] and [banyan.Cast].
func (s *Single[S]) Resolve(ctx context.Context) (banyan.Ref[S], error) {
	return refOf(s.try(ctx, banyan.Attempt{}))
}

// Try implements [banyan.Via]. [banyan.Call] and [banyan.Cast] call it to locate the singleton before each attempt
// to deliver a message. Applications do not need to call it.
func (s *Single[S]) Try(ctx context.Context, a banyan.Attempt) (banyan.Trial[S], error) {
	if err := awaitCasts(ctx, s.d, "", a); err != nil {
		return nil, err
	}
	return s.try(ctx, a)
}

func (s *Single[S]) try(ctx context.Context, a banyan.Attempt) (banyan.Trial[S], error) {
	slot, err := s.slot(ctx)
	if err != nil {
		if c := clientOf(banyan.NodeOf(ctx)); c != nil {
			return tryFromClient[S](ctx, c, clientTarget{d: s.d}, a)
		}
		return nil, err
	}
	if len(a.Tried) == 0 { // mostly it is where it was; if not, nobody gets the message, and it is looked for
		if r := slot.ref.Load(); r != nil && slot.p.reaches(r.node) {
			return r.trial.(*trial[S]), nil
		}
	}
	w := search{at: slot, tries: len(a.Tried), before: pauses(len(a.Tried)), try: a}
	defer w.end()
	if self, ok := ctx.(*banyan.Self); ok && w.tries > 0 && a.Tried[w.tries-1] == self.PID() {
		return nil, fmt.Errorf("place: %q: %w", s.d.name, banyan.ErrCallingSelf) // it will not get better
	}
	for {
		node, err := w.next(ctx)
		if err != nil {
			return nil, slot.failure.explain(err)
		}
		ref, err := banyan.At[S](banyan.Atom(s.d.key()), node).Resolve(ctx)
		switch {
		case errors.Is(err, banyan.ErrNoProcess): // it is being started again on this node
			continue
		case err != nil:
			return nil, err
		}
		t := &trial[S]{ref}
		slot.ref.Store(&nodeRef{node, t})
		return t, nil
	}
}

// nodeRef is how the process is reached: on another node by its name there, so it stays good as long as that node has
// the place; on this one it ends with the process.
type nodeRef struct {
	node  banyan.Atom
	trial any
}

// trial is a message on its way to a process. All messages to it share one.
type trial[S any] struct{ to banyan.Ref[S] }

func (t *trial[S]) Target() banyan.Ref[S] { return t.to }

// Hedge is 0: there is only one to ask.
func (*trial[S]) Hedge() (never time.Duration) { return 0 }

func (*trial[S]) End(error, banyan.Load) {}

// Unmeasured: there is no choice that the load could change.
func (*trial[S]) Unmeasured() {}
