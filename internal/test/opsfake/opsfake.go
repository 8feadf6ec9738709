// SPDX-License-Identifier: Apache-2.0

package opsfake

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// Serve runs a backend under the name of its layer, until stop is called or the node stops.
func Serve[B any](t testing.TB, n *banyan.Node, layer ops.Feature, backend *B) (stop func()) {
	t.Helper()
	start := func(context.Context, *banyan.Self) (*B, error) { return backend, nil }
	ref, err := banyan.Spawn(n, start, banyan.Name(layer))
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		n.Unregister(layer)
		if err := banyan.SendExit(n.Context(t.Context()), ref.PID(), banyan.ErrKill); err != nil {
			t.Error(err)
		}
	}
}

// Hang keeps a call from being answered.
func Hang[R any](self *banyan.Self) (none R, _ error) {
	banyan.Defer[R](self)
	return none, nil
}

// Database is an ops.DatabaseBackend without tables.
type Database struct {
	ops.DatabaseBackend
	Report func(*banyan.Self) (ops.DatabaseStatus, error)
}

// ReportStatus calls d.Report.
func (d *Database) ReportStatus(self *banyan.Self) (ops.DatabaseStatus, error) { return d.Report(self) }

// ListTables returns none.
func (*Database) ListTables(*banyan.Self) ([]ops.DatabaseTable, error) { return nil, nil }

// RestartObstacles returns none.
func (*Database) RestartObstacles(*banyan.Self, banyan.Atom) ([]string, error) { return nil, nil }

// DatabaseOf returns a Database that always has the same groups.
func DatabaseOf(groups ...ops.GroupStatus) *Database {
	return &Database{Report: func(*banyan.Self) (ops.DatabaseStatus, error) { return Status(groups...), nil }}
}

// Status has the nodes a@h, b@h and c@h, which are up, and d@h and e@h, which are down.
func Status(groups ...ops.GroupStatus) ops.DatabaseStatus {
	status := ops.DatabaseStatus{Node: 1, Groups: groups}
	for i, state := range []string{"up", "up", "up", "down", "down"} {
		name := banyan.Atom(string(rune('a'+i)) + "@h")
		status.Nodes = append(status.Nodes, ops.NodeStatus{Number: uint64(i + 1), Name: name, State: state})
	}
	return status
}

// Group is led by a@h. Of its three voters, 1 to 3 are alive.
func Group(number uint64, alive int) ops.GroupStatus {
	return ops.GroupStatus{Group: number, Leader: 1, Voters: append([]uint64{1, 2, 3}[:alive], []uint64{4, 5}[:3-alive]...)}
}

// Place is an ops.PlaceBackend that has statistics, and nothing else.
type Place struct {
	ops.PlaceBackend
	Kinds []ops.EntityFigures
	Stats ops.OutboxStats
}

// Figures returns p.Kinds, with their hot keys if they are requested.
func (p *Place) Figures(_ *banyan.Self, hottest int, _ bool) (r ops.EntityReport, _ error) {
	for _, k := range p.Kinds {
		k.Hot = k.Hot[:min(len(k.Hot), hottest)]
		r.List = append(r.List, k)
	}
	return r, nil
}

// Outbox returns p.Stats.
func (p *Place) Outbox() ops.OutboxStats { return p.Stats }

// Jobs returns none.
func (*Place) Jobs(*banyan.Self) ([]ops.JobStats, error) { return nil, nil }

// Consumers returns none.
func (*Place) Consumers() []ops.ConsumerStats { return nil }

// Leaderless returns a Database whose group has a majority, and knows no leader for some time.
func Leaderless(d time.Duration) *Database {
	until := time.Now().Add(d)
	return &Database{Report: func(*banyan.Self) (ops.DatabaseStatus, error) {
		g := Group(0, 2)
		if !time.Now().After(until) {
			g.Leader = 0
		}
		return Status(g), nil
	}}
}
