// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
)

// View queries a cluster through one of its nodes, the queried node. Create one with [Through]; the zero value is not
// usable.
type View struct {
	via  []banyan.Atom
	last *atomic.Int32 // of via, the one that answered last
	next *atomic.Int32 // and the one that is asked first
}

// Through returns a View that sends its queries to the first of nodes that is reachable, and keeps using that node
// while it responds. Without arguments, it uses the local node. Through does not connect to any node.
func Through(nodes ...banyan.Atom) View {
	if len(nodes) == 0 {
		nodes = []banyan.Atom{""}
	}
	return View{via: nodes, last: new(atomic.Int32), next: new(atomic.Int32)}
}

// Via returns the queried node: the one that responded last, or initially the first. "" is the local node.
func (v View) Via() banyan.Atom { return v.via[v.last.Load()] }

// lasting is a question whose answer takes its time.
type lasting interface{ lasts() time.Duration }

func lastsOf[Q any](q Q) time.Duration {
	if long, ok := any(q).(lasting); ok {
		return long.lasts()
	}
	return 0
}

// put puts a question to the nodes that are looked through, one after the other until one is reached.
func put[R any, Q banyan.Query[*inspector, R]](ctx context.Context, v View, q Q) (r R, err error) {
	first, limit := int(v.next.Load()), 3*NodeTimeout+lastsOf(q)
	for i := range v.via {
		at := (first + i) % len(v.via)
		try, cancel := ctx, context.CancelFunc(func() {})
		if i < len(v.via)-1 {
			try, cancel = context.WithTimeout(ctx, limit)
		}
		r, err = ask[R](try, v.via[at], q)
		cancel()
		if err == nil || !errors.Is(err, banyan.ErrNoConnection) && !errors.Is(err, banyan.ErrTimeout) && !errors.Is(err, context.DeadlineExceeded) {
			v.last.Store(int32(at))
			v.next.Store(int32(at))
			return r, err
		}
	}
	v.next.CompareAndSwap(int32(first), int32((first+1)%len(v.via))) // the first may have taken the others' time
	return r, err
}

// NodeTimeout is the timeout for each node in a query of several nodes.
const NodeTimeout = time.Second

// Failure identifies a node, or a part of one, that did not respond, and gives the reason.
type Failure struct {
	Node banyan.Atom
	Why  string
}

// ErrCannotTell is returned when a node has no inspector, or its version lacks the query.
var ErrCannotTell = errors.New("unsupported request: " + cannotBeAsked)

// ErrBusy is returned when a node is already handling too many queries.
var ErrBusy = errors.New("too many concurrent introspection requests")

// ask puts a question to a node, and starts who answers there if need be.
func ask[R any, Q banyan.Query[*inspector, R]](ctx context.Context, node banyan.Atom, q Q) (R, error) {
	if n := banyan.NodeOf(ctx); n != nil && node == "" {
		node = n.Name()
	}
	to := banyan.At[*inspector](inspectorName, node)
	r, err := banyan.Call(ctx, to, q)
	if errors.Is(err, banyan.ErrNoProcess) {
		_, err = banyan.SpawnAt[*inspector](ctx, node, string(inspectorName))
		if err == nil || errors.Is(err, banyan.ErrNormal) { // normal: another question has just started it
			r, err = banyan.Call(ctx, to, q)
		} else if !troubled(err) && ctx.Err() == nil {
			err = fmt.Errorf("%s: %w (%w)", node, ErrCannotTell, err)
		}
	}
	if errors.Is(err, banyan.ErrNotUnderstood) {
		err = fmt.Errorf("%s: %w", node, ErrCannotTell)
	}
	return r, err
}

// troubled reports whether a spawn has failed for how its node is now, and not for what its program lacks.
func troubled(err error) bool {
	if said, ok := errors.AsType[*banyan.RemoteError](err); ok { // from another node these come as text
		return said.Text == "system_limit" || strings.Contains(said.Text, banyan.ErrTooManyProcesses.Error()) ||
			strings.Contains(said.Text, banyan.ErrNodeStopped.Error())
	}
	return errors.Is(err, banyan.ErrNoConnection) || errors.Is(err, banyan.ErrTimeout) ||
		errors.Is(err, banyan.ErrTooManyProcesses) || errors.Is(err, banyan.ErrNodeStopped)
}
