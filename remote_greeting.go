// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/transport"
	"github.com/banyan-go/banyan/internal/typereg"
)

// The handshake does not say whether the peer is a Banyan node: its hello does, a moment later. A message whose form
// depends on the answer waits for it. So that it need not wait for a timeout when the peer is an Erlang node, the first
// sender that waits monitors a name that nobody has. Every node answers that, and a Banyan node sends hello first.

// probeName is that name.
const probeName Atom = "$banyan_probe"

// greeting tracks whether the kind of a peer is known.
type greeting struct {
	known  atomic.Bool
	probed atomic.Bool
	done   context.Context // canceled when known is set
	cancel context.CancelFunc

	loads loadQueries // see remote_load.go
}

// greeter is a Peer that can be a Banyan node.
type greeter interface {
	// MayGreet reports whether the handshake leaves it open that the peer is a Banyan node.
	MayGreet() bool
}

func (g *greeting) init(peer transport.Peer) {
	g.done, g.cancel = context.WithCancel(context.Background())
	if p, ok := peer.(greeter); !ok || !p.MayGreet() {
		g.settle()
	}
}

// settle wakes the senders that wait: hello has arrived, or never will.
func (g *greeting) settle() {
	g.known.Store(true)
	g.cancel()
}

// hintTime is how long after a connection came up a message with hints waits for a peer that says nothing.
const hintTime = 30 * time.Second

// awaitHints is awaitGreeting for a message that would arrive changed without hints. If typed, v points to it.
// Under NoWait such a message is refused. Banyan's own calls and casts do not depend on hints.
func (l *remoteNode) awaitHints(ctx context.Context, from caller, v any, typed bool, until int64) error {
	if m, ok := v.(termMessage); ok && typed {
		v, typed = m.term(), false
	}
	if typed && v != nil && isOwnMessage(reflect.TypeOf(v)) {
		return nil
	}
	if terms := typereg.Terms.Load(); l.n.sched.Exact() >= l.since+int64(hintTime) || terms == nil || !terms.NeedsHints(v, typed) {
		return nil
	}
	if noWait(ctx) {
		l.probe()
		return ErrLinkFull
	}
	return l.awaitGreeting(ctx, from, until, hintTime)
}

// awaitArgs is awaitHints for the arguments of a spawn request.
func (l *remoteNode) awaitArgs(ctx context.Context, from caller, args []any) error {
	for _, arg := range args {
		if l.greeting.known.Load() {
			break
		}
		if err := l.awaitHints(ctx, from, arg, false, 0); err != nil {
			return err
		}
	}
	return nil
}

// wantsReplyType is set in the last word of the tag of an Ask whose reply is an interface. A registered call then sends
// the type of its reply, which its own callers know. The flag is in the tag because an Erlang node only echoes that,
// so the caller need not wait for hello.
const wantsReplyType = 1 << 30

// keepsTypes reports whether the peer takes the Go types of untyped values.
func (l *remoteNode) keepsTypes() bool { return l.version.Load() >= protocol.KeepsTypes }

// KeepsTypes reports whether a node that has sent a request takes the Go types of untyped values. This node, which
// may also be given as "", does.
func (internals) KeepsTypes(n *Node, peer Atom) bool {
	if peer == "" || peer == n.name {
		return true
	}
	l := n.remotes.get(peer)
	return l != nil && l.keepsTypes()
}

// probe makes the peer send something, once.
func (l *remoteNode) probe() {
	if !l.greeting.probed.Swap(true) {
		l.control(&transport.Signal{Op: transport.OpMonitor, From: l.outsider, To: PID{Node: l.name}, Name: probeName, Ref: l.n.newRef()})
	}
}

// awaitGreeting waits until the kind of the peer is known, or the connection is as old as limit. It fails when the
// sender's own deadline comes first: until, or that of ctx if until is 0. It also fails if the peer is refused.
func (l *remoteNode) awaitGreeting(ctx context.Context, from caller, until int64, limit time.Duration) error {
	g, end := &l.greeting, l.since+int64(limit)
	if until == 0 {
		until = l.n.endOf(ctx)
	}
	for !g.known.Load() {
		now, wakeAt := l.n.sched.Exact(), end
		if now >= end {
			return nil
		}
		if err := from.over(ctx); err != nil {
			return err
		}
		if until != 0 {
			if now >= until {
				return ErrTimeout
			}
			wakeAt = min(end, until)
		}
		l.probe()
		if err := g.wait(ctx, from, time.Duration(wakeAt-now)); err != nil {
			return err
		}
	}
	return l.n.refusalOf(l.name)
}

// wait returns after d, or earlier when g is settled or ctx is done.
func (g *greeting) wait(ctx context.Context, from caller, d time.Duration) error {
	w := newWaiter(from)
	wake := func() { w.wake(nil) }
	defer time.AfterFunc(d, wake).Stop()
	defer context.AfterFunc(g.done, wake)()
	if !from.is(ctx) {
		defer context.AfterFunc(ctx, wake)()
	}
	return w.waitInterruptibly(from)
}
