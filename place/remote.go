// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
)

// serverName is the registered name of the process that answers for a node's part in the placement.
const serverName banyan.Atom = "banyan_place"

func init() {
	banyan.RegisterType[Placement]()
	banyan.RegisterCall[listQuery]("banyan_place_list")
	banyan.RegisterCall[moveQuery]("banyan_place_move")
}

// Remote inspects and operates placed processes through one node, which may be the caller's own. Its methods need a
// context that carries a node, as [banyan.Call] does. That node need not have called [Start].
type Remote struct{ at banyan.Named[*remoteServer] }

// At returns the Remote that sends its requests to node.
func At(node banyan.Atom) Remote { return Remote{banyan.At[*remoteServer](serverName, node)} }

// List returns the placement of the processes that the node has declared, as [Placer.List] does there. It returns
// [ErrNotStarted] if the node has not called [Start].
func (r Remote) List(ctx context.Context) ([]Placement, error) {
	list, err := banyan.Call(ctx, r.at, listQuery{})
	return list, notStarted(err)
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
	_, err := banyan.Call(ctx, r.at, moveQuery{name, to}, banyan.Timeout(3*takeTime))
	return notStarted(err)
}

func notStarted(err error) error {
	if errors.Is(err, banyan.ErrNoProcess) {
		return fmt.Errorf("%w: %w", ErrNotStarted, err)
	}
	return err
}

// remoteServer answers other nodes.
type remoteServer struct{ p *Placer }

type listQuery struct{}

// Call gives the list.
func (listQuery) Call(s *remoteServer, _ *banyan.Self) ([]Placement, error) { return s.p.List(), nil }

type moveQuery struct {
	Name string
	To   banyan.Atom
}

// Call moves a process, and answers when it is there.
func (m moveQuery) Call(s *remoteServer, self *banyan.Self) (bool, error) {
	later := banyan.Defer[bool](self)
	s.p.work.Go(func() {
		if err := s.p.move(s.p.node.Context(s.p.life), m.Name, m.To); err != nil {
			_ = later.Fail(err) // nobody may wait any more
			return
		}
		_ = later.Reply(true)
	})
	return false, nil
}
