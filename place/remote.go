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

// List is Placer.List of that node. ErrNotStarted: it takes no part.
func (r Remote) List(ctx context.Context) ([]Placement, error) {
	list, err := banyan.Call(ctx, r.at, listQuery{})
	return list, notStarted(err)
}

// Move has another node, or this one, run a placed process; of a tree all its children, or those that are named, like
// "ingest/reader/7". The process stops first where it is; a saved state travels. Move returns when it has been started
// there, or when ctx is done or a time has passed: a minute for a tree, and 100 s for a singleton.
// It stays there until it exits, its node stops, or it is
// moved again. Its callers wait meanwhile. Of several Moves at once each is carried out, one after the other.
// The error is [ErrNotSaved] if the process has moved, but changes to its state were lost on the way.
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
		if err := s.p.Move(s.p.node.Context(s.p.life), m.Name, m.To); err != nil {
			_ = later.Fail(err) // nobody may wait any more
			return
		}
		_ = later.Reply(true)
	})
	return false, nil
}
