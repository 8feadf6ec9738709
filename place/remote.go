// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// serverName is the registered name of the process that answers for a node's part in the placement.
const serverName = ops.PlaceFeature

// Remote inspects and operates placed processes through one node, which may be the caller's own. Its methods need a
// context that carries a node, as [banyan.Call] does. That node need not have called [Start].
type Remote struct {
	at  banyan.Named[*remoteServer]
	ops ops.Place
}

// At returns the Remote that sends its requests to node.
func At(node banyan.Atom) Remote {
	return Remote{banyan.At[*remoteServer](serverName, node), ops.PlaceAt(node)}
}

// List returns the placement of the processes that the node has declared, as [Placer.List] does there. It returns
// [ErrNotStarted] if the node has not called [Start].
func (r Remote) List(ctx context.Context) ([]Placement, error) {
	return r.ops.Placements(ctx)
}

// Move moves a placed process to the node named to. name identifies a singleton, all children of a tree
// ("ingest"), all copies of a child ("ingest/reader"), or one copy ("ingest/reader/7").
//
// The process stops on its current node and then starts on the new one, with its saved state. Its callers wait
// during the move. It stays on the new node until it exits, that node stops, or it is moved again. Concurrent
// moves are applied one after another.
//
// Move blocks until the process has started or ctx is done. It times out after a minute for a tree, and after
// about 100 seconds for a singleton. It returns [ErrNotSaved] if the process has moved but its latest changes were
// lost.
func (r Remote) Move(ctx context.Context, name string, to banyan.Atom) error {
	return r.ops.Move(ctx, name, to)
}

// remoteServer answers other nodes, and operators.
type remoteServer struct{ p *Placer }

var _ ops.PlaceBackend = (*remoteServer)(nil)

func (s *remoteServer) Placements() []Placement { return s.p.List() }

func (s *remoteServer) Move(self *banyan.Self, name string, to banyan.Atom) (bool, error) {
	later := banyan.Defer[bool](self)
	s.p.work.Go(func() {
		if err := s.p.move(s.p.node.Context(s.p.life), name, to); err != nil {
			_ = later.Fail(err) // nobody may wait any more
			return
		}
		_ = later.Reply(true)
	})
	return false, nil
}
