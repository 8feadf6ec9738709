// SPDX-License-Identifier: Apache-2.0

package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/introspect/internal/dbstatus"
	"github.com/banyan-go/banyan/place"
)

// Storage implements [introspect.Storage] and its optional interfaces for packages db and place. In each method, node
// is the node to query, and "" is the node that was passed to [New].
type Storage struct {
	node *banyan.Node
	entityProvider
}

// New returns a Storage that sends its queries from node.
func New(node *banyan.Node) *Storage { return &Storage{node, entityview.Provide(entitySource{node})} }

var (
	_ introspect.Storage        = (*Storage)(nil)
	_ introspect.ReplicaStorage = (*Storage)(nil)
	_ introspect.EntityStorage  = (*Storage)(nil)
	_ introspect.OutboxStorage  = (*Storage)(nil)
)

func (s *Storage) own(node banyan.Atom) banyan.Atom { return cmp.Or(node, s.node.Name()) }

// Replicas returns the nodes and replica groups of the database, as node sees them. It needs no quorum.
func (s *Storage) Replicas(ctx context.Context, node banyan.Atom) (v introspect.Database, err error) {
	st, err := db.At(s.own(node)).Status(s.node.Context(ctx))
	if err != nil {
		return v, err
	}
	status := dbstatus.Status{Node: st.Node}
	for _, n := range st.Nodes {
		status.Nodes = append(status.Nodes, dbstatus.Node(n))
	}
	for _, g := range st.Groups {
		status.Groups = append(status.Groups, dbstatus.Group(g))
	}
	return friend.Of[introspect.View]().Replicas(s.node, s.own(node), status), nil
}

// Database returns the nodes, replica groups and tables of the database, as node sees them.
func (s *Storage) Database(ctx context.Context, node banyan.Atom) (introspect.Database, error) {
	return friend.Of[introspect.View]().Database(ctx, s.node, node)
}

// Placements returns the placed processes that node knows, or none if it has not started package place.
func (s *Storage) Placements(ctx context.Context, node banyan.Atom) (list []introspect.Placement, err error) {
	all, err := place.At(s.own(node)).List(s.node.Context(ctx))
	if errors.Is(err, banyan.ErrNoProcess) {
		return nil, nil
	}
	for _, p := range all {
		list = append(list, introspect.Placement{Name: p.Name, Node: p.Node, Next: p.Next})
	}
	return list, err
}

// Entities returns statistics for each entity kind on node, or none if it has not started package place. hottest is the
// number of busiest keys to find for each kind.
func (s *Storage) Entities(ctx context.Context, node banyan.Atom, hottest int) ([]introspect.EntityKind, error) {
	list, err := place.At(s.own(node)).Entities(s.node.Context(ctx), hottest)
	if errors.Is(err, place.ErrNotStarted) {
		return nil, nil
	}
	return entityKinds(list), err
}

// AllEntities is like [Storage.Entities], but node collects the statistics of all nodes. It also returns the nodes that
// did not respond.
func (s *Storage) AllEntities(ctx context.Context, node banyan.Atom, hottest int) ([]introspect.EntityKind, []introspect.Failure, error) {
	r, err := place.At(s.own(node)).AllEntities(s.node.Context(ctx), hottest)
	if errors.Is(err, place.ErrNotStarted) {
		return nil, nil, nil
	}
	var silent []introspect.Failure
	for _, n := range r.Silent {
		silent = append(silent, introspect.Failure{Node: n, Why: "no response, or the node runs another version"})
	}
	return entityKinds(r.List), silent, err
}

func entityKinds(list []place.EntityFigures) (kinds []introspect.EntityKind) {
	for _, f := range list {
		k := introspect.EntityKind{Name: f.Kind, Node: f.Node, Shards: f.Shards, Awake: f.Awake, Starts: f.Starts, Failed: f.Failed, Moves: f.Moves}
		for _, h := range f.Hot {
			k.Hottest = append(k.Hottest, introspect.HotEntity(h))
		}
		kinds = append(kinds, k)
	}
	return kinds
}

// Outbox returns the statistics of a node's posts and jobs.
func (s *Storage) Outbox(ctx context.Context, node banyan.Atom) (introspect.Outbox, error) {
	o, err := place.At(s.own(node)).Outbox(s.node.Context(ctx))
	return introspect.Outbox{Posts: o.Posts, Jobs: o.Jobs, Oldest: o.Oldest, Delivered: o.Delivered, Ran: o.Ran,
		Failures: o.Failures, DeadLetters: o.DeadLetters, Failing: o.Failing, OldestJob: o.OldestJob}, err
}

// Candidates reports which nodes may run a placed process, and why the others may not.
func (s *Storage) Candidates(ctx context.Context, node banyan.Atom, process string) (list []introspect.Candidate, err error) {
	e, err := place.At(s.own(node)).Explain(s.node.Context(ctx), process)
	for _, n := range e.Nodes {
		list = append(list, introspect.Candidate(n))
	}
	return list, err
}

// Move moves a placed process to the node to, and waits until it runs there.
func (s *Storage) Move(ctx context.Context, node banyan.Atom, process string, to banyan.Atom) error {
	return place.At(s.own(node)).Move(s.node.Context(ctx), process, to)
}

// Rows returns rows of a table, starting at the key from. most limits their number. next is the key of the following
// row, or empty if there is none.
func (s *Storage) Rows(ctx context.Context, node banyan.Atom, table, from string, most int) (rows []introspect.Row, next string, err error) {
	err = db.At(s.own(node)).Rows(s.node.Context(ctx), table, from, "", func(r db.RowText) bool {
		if len(rows) >= most {
			next = r.Key
			return false
		}
		rows = append(rows, introspect.Row{Key: r.Key, Value: r.Value})
		return true
	})
	return rows, next, err
}

// Unsafe returns why a node should not be restarted now: groups of the database would have no quorum without it, two
// other nodes have no direct connection, or a node has TLS files with which it could not reconnect.
func (s *Storage) Unsafe(ctx context.Context, node banyan.Atom) (reasons []string, err error) {
	v, err := s.Replicas(ctx, node)
	if errors.Is(err, banyan.ErrNoProcess) {
		return nil, nil // it has no part of a database
	}
	if err != nil {
		return nil, err
	}
	obstacles, err := friend.Of[db.DB]().RestartObstacles(s.node.Context(ctx), s.own(node))
	return append(without(v, s.own(node)), obstacles...), err
}

// without says what the other nodes of a database lose with one.
func without(v introspect.Database, node banyan.Atom) (reasons []string) {
	others := slices.ContainsFunc(v.Nodes, func(n introspect.DatabaseNode) bool { return n.Name != node && n.State == "up" })
	lost, only := 0, 0
	for _, g := range v.Groups {
		switch {
		case !slices.Contains(g.Voters, node):
		case len(g.Voters) > 1 && (g.Alive-1)*2 <= len(g.Voters):
			lost++
		case len(g.Voters) == 1 && g.Learners == 0 && others: // to a learner it would hand its vote over
			only++
		}
	}
	if lost > 0 {
		reasons = append(reasons, fmt.Sprintf("%d of %d groups of the database would have no quorum", lost, len(v.Groups)))
	}
	if only > 0 {
		reasons = append(reasons, fmt.Sprintf("%d of %d groups of the database have their only replica on this node", only, len(v.Groups)))
	}
	return reasons
}
