// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"fmt"
	"reflect"
)

// Query is a message that is answered: a value with a method that takes the server's state S (what the constructor
// returns, *Stock or an interface) and gives the reply R. An error is the answer too; it does not end the server.
type Query[S, R any] interface {
	Call(state S, self *Self) (R, error)
}

// Note is a message without an answer. An error ends the server with that reason.
type Note[S any] interface {
	Cast(state S, self *Self) error
}

// Dest is one target for messages whose handlers take S: a Ref, a name, a router. Other packages make their own by
// resolving to a Ref at each send. Resolve must be fast and must not block longer than ctx.
type Dest[S any] interface {
	Resolve(ctx context.Context) (Ref[S], error)
}

// Many is several targets: CallAll asks them all.
type Many[S any] interface {
	ResolveAll(ctx context.Context) ([]Ref[S], error)
}

// Ref is a typed handle of one server, on this node or another. It is comparable to nil by IsZero, may be copied, kept
// and sent in messages; it stays bound to that one process. Two Refs of one remote process may differ: compare PIDs.
type Ref[S any] struct{ h *handle }

// PID is the process's number; the zero PID if the Ref is zero.
func (r Ref[S]) PID() PID { return r.h.pidOrZero() }

func (h *handle) pidOrZero() PID {
	if h == nil {
		return PID{}
	}
	return h.pid
}

// IsZero reports whether r refers to nothing.
func (r Ref[S]) IsZero() bool { return r.h == nil }

// String is the pid.
func (r Ref[S]) String() string { return r.h.String() }

// Resolve makes a Ref a Dest: it is its own target.
func (r Ref[S]) Resolve(context.Context) (Ref[S], error) { return r, nil }

// Immutable marks a Ref as safe to share between processes.
func (r Ref[S]) Immutable() {}

// MarshalTerm makes a Ref a pid on the wire.
func (r Ref[S]) MarshalTerm() (any, error) { return r.PID(), nil }

// UnmarshalTerm makes a pid from the wire a Ref. env is the node that received it.
func (r *Ref[S]) UnmarshalTerm(t any, env any) error {
	return decodeRef(&r.h, reflect.TypeFor[S](), t, env)
}

func decodeRef(h **handle, state reflect.Type, t, env any) (err error) {
	pid, ok := t.(PID)
	n, isNode := env.(*Node)
	if !ok || !isNode {
		return &OpError{Op: "decode Ref", What: typeString(t), Err: ErrNotUnderstood}
	}
	if pid.IsZero() {
		*h = nil
		return nil
	}
	*h, err = n.handleOf(pid, state)
	return err
}

func (h *handle) String() string {
	if h == nil {
		return "<none>"
	}
	if h.name != nil {
		return string(*h.name) + "@" + string(h.pid.Node)
	}
	return h.pid.String()
}

// atom is the name that the handle is known by, "" if it is by its pid.
func (h *handle) atom() Atom {
	if h.name == nil {
		return ""
	}
	return *h.name
}

// RefOf makes a typed handle from a pid. For a process of this node the server's type is checked; for another node it is
// trusted, and a message that its server has no handler for is answered with ErrNotUnderstood.
func RefOf[S any](n *Node, pid PID) (Ref[S], error) {
	h, err := n.handleOf(pid, reflect.TypeFor[S]())
	return Ref[S]{h}, err
}

func (n *Node) handleOf(pid PID, state reflect.Type) (*handle, error) {
	if pid.Node != n.name {
		return &handle{pid: pid, node: n}, nil
	}
	p := n.procs.get(pid)
	if p == nil {
		return &handle{pid: pid, node: n}, nil // a tombstone: every send says that there is no process
	}
	if err := p.understands(state); err != nil {
		return nil, err
	}
	return &p.handle, nil
}

// Me is the calling server's own Ref: to give it to others, or to cast to itself. S is what its constructor returned, or an
// interface that this has. It panics if the process is another one: the process then ends with that as its reason.
//
//	err := banyan.Cast(self, feed, Subscribe{banyan.Me[*Page](self)})
func Me[S any](self *Self) Ref[S] { return Ref[S]{self.ownHandle(reflect.TypeFor[S]())} }

func (p *Self) ownHandle(state reflect.Type) *handle {
	if err := p.understands(state); err != nil {
		panic(fmt.Sprintf("banyan: Me[%v] was called in a process with a different state type: %v", state, p.kind.name))
	}
	p.expose(pidExposed)
	return &p.handle
}

// understands checks that the process is a server whose state has the type want, or implements it.
func (p *Self) understands(want reflect.Type) error {
	if p.kind.server == want {
		return nil
	}
	if p.kind.server != nil && want.Kind() == reflect.Interface && p.kind.server.Implements(want) {
		return nil
	}
	return &OpError{Op: "resolve", To: p.pid.String(), What: p.kind.name + ", wanted " + want.String(), Err: ErrNotUnderstood}
}

// Named is a server known by a registered name; the name is looked up at each send.
type Named[S any] struct {
	name Atom
	node Atom // "" is the caller's own
}

// At is the server registered as name on node. With node "" it is on the caller's own node, which ctx must carry.
func At[S any](name, node Atom) Named[S] { return Named[S]{name, node} }

// String is name@node.
func (d Named[S]) String() string { return string(d.name) + " at " + string(d.node) }

// Resolve finds the process on this node, or makes a handle that the other node resolves.
func (d Named[S]) Resolve(ctx context.Context) (Ref[S], error) {
	h, err := resolveName(ctx, d.name, d.node, reflect.TypeFor[S]())
	return Ref[S]{h}, err
}

func resolveName(ctx context.Context, name, node Atom, state reflect.Type) (*handle, error) {
	n := nodeOf(ctx)
	if n == nil {
		return nil, ErrNoNode
	}
	if node != "" && node != n.name {
		both := &struct { // one allocation
			handle handle
			name   Atom
		}{name: name}
		both.handle = handle{pid: PID{Node: node}, node: n, name: &both.name}
		return &both.handle, nil
	}
	p := n.names.get(name)
	if p == nil {
		return nil, &OpError{Op: "resolve", To: string(name), Err: undelivered(ErrNoProcess)}
	}
	if err := p.understands(state); err != nil {
		return nil, err
	}
	return &p.handle, nil
}

// Refs is a list of servers as one Many.
func Refs[S any](refs ...Ref[S]) Many[S] { return refList[S](refs) }

type refList[S any] []Ref[S]

func (l refList[S]) ResolveAll(context.Context) ([]Ref[S], error) { return l, nil }

// nodeOf is the node that ctx belongs to.
func nodeOf(ctx context.Context) *Node {
	if p, ok := ctx.(*Self); ok {
		return p.node
	}
	switch v := ctx.Value(callerKey{}).(type) {
	case *Self:
		return v.node
	case *Node:
		return v
	}
	return nil
}

func typeString(v any) string {
	if v == nil {
		return "nil"
	}
	return reflect.TypeOf(v).String()
}

// Backlog is the number of messages that wait in the server's mailbox. It is known for servers of this node that live.
func (r Ref[S]) Backlog() (n int, known bool) { return r.h.backlog() }

func (h *handle) backlog() (n int, known bool) {
	if h == nil || h.proc == nil {
		return 0, false
	}
	p := h.proc
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.queueLen(), !p.dead.Load()
}
