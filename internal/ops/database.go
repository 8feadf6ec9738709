// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// DatabaseBackend is the state of the process DatabaseFeature. Each method serves the call that the process is
// handling, and may defer its reply.
type DatabaseBackend interface {
	ReportStatus(*banyan.Self) (DatabaseStatus, error)
	ListTables(*banyan.Self) ([]DatabaseTable, error)
	BrowseRows(*banyan.Self, RowQuery) (RowPage, error)
	// RestartObstacles returns the faults of connections that make it unsafe to restart a node.
	RestartObstacles(self *banyan.Self, node banyan.Atom) ([]string, error)
	Resilience(*banyan.Self) (Resilience, error)
	Troubles(self *banyan.Self, ofAllNodes bool) ([]Trouble, error)

	TableInfos(*banyan.Self) ([]TableInfo, error)
	ScanRows(self *banyan.Self, q ScanQuery, stale bool) (ScanPage, error)
	ReadAudit(*banyan.Self, AuditQuery) (AuditPage, error)
	// ReadBackup returns the next piece of a backup, and WriteBackup takes that of a restore. The ID 0 begins one.
	ReadBackup(self *banyan.Self, id uint64) (BackupPiece, error)
	WriteBackup(*banyan.Self, BackupPiece) (BackupPiece, error)

	Compact(self *banyan.Self, timeout time.Duration) ([]CompactResult, error)
	Upgrade(*banyan.Self) (bool, error)
	Remove(self *banyan.Self, node banyan.Atom) (bool, error)
	CheckRemove(self *banyan.Self, node banyan.Atom) (bool, error)
	Recover(self *banyan.Self, confirm string) (Recovery, error)
	BeginEmpty(self *banyan.Self, confirm string) (Recovery, error)
}

func init() {
	banyan.RegisterCall[statusQuery]("banyan_db_status")
	banyan.RegisterCall[databaseTablesQuery]("%banyan_db_list_tables")
	banyan.RegisterCall[databaseRowsQuery]("%banyan_db_browse")
	banyan.RegisterCall[obstaclesQuery]("banyan_db_obstacles")
}

// DB asks package db on one node. Its methods return ErrNoProcess if the node runs no database.
type DB struct {
	Node  banyan.Atom
	Stale bool // Get, Scan and Audit read the node's own replicas, without a quorum
}

// DBAt returns the DB of a node; "" is the local one.
func DBAt(node banyan.Atom) DB { return DB{Node: node} }

func (d DB) server() banyan.Named[DatabaseBackend] {
	return banyan.At[DatabaseBackend](DatabaseFeature, d.Node)
}

// Status needs no quorum.
func (d DB) Status(ctx context.Context) (DatabaseStatus, error) {
	return banyan.Call(ctx, d.server(), statusQuery{})
}

type statusQuery struct{}

func (statusQuery) Call(b DatabaseBackend, self *banyan.Self) (DatabaseStatus, error) {
	return b.ReportStatus(self)
}

// Replicas summarizes the status. The result has no tables.
func (d DB) Replicas(ctx context.Context) (Database, error) {
	status, err := d.Status(ctx)
	if err != nil {
		return Database{}, err
	}
	var own clusterhook.Connections
	if local := banyan.NodeOf(ctx); d.Node == "" || d.Node == local.Name() {
		own, _ = nodelocal.Get[clusterhook.Reporter](local).Report()
	}
	return status.summarize(own), nil
}

// How long a group that has a majority may take to know its leader, and how often that is asked.
const (
	leaderTime = 600 * time.Millisecond // Kubernetes gives a probe a second
	leaderPoll = 50 * time.Millisecond
)

// SettledReplicas is like Replicas, but waits up to 0.6 s for groups to have a leader, as a transaction does. A
// replica forgets its leader when their connection closes, and learns it again from the first heartbeat on the next
// connection, or from an election.
func (d DB) SettledReplicas(ctx context.Context) (Database, error) {
	leaderless := func(g DatabaseGroup) bool { return g.Leader == "" && g.Refused == "" && g.Alive*2 > len(g.Voters) }
	for began := time.Now(); ; {
		replicas, err := d.Replicas(ctx)
		if err != nil || time.Since(began) >= leaderTime || !slices.ContainsFunc(replicas.Groups, leaderless) {
			return replicas, err
		}
		if !backoff.Sleep(ctx, leaderPoll) {
			return replicas, nil
		}
	}
}

// Describe is like Replicas, and adds the tables if the node lists them in time. It does not without a quorum, when the
// groups matter most.
func (d DB) Describe(ctx context.Context) (Database, error) {
	all, err := d.Replicas(ctx)
	if err != nil {
		return all, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*NodeTimeout)
	defer cancel()
	if len(all.Groups) > 0 && all.Groups[0].LacksQuorum() { // that group holds the list
		all.NoTables = "the database has no quorum"
		return all, nil
	}
	all.Tables, err = d.Tables(ctx)
	if err != nil {
		all.NoTables = why(err)
	}
	return all, nil
}

// Tables returns the tables by name.
func (d DB) Tables(ctx context.Context) ([]DatabaseTable, error) {
	return banyan.Call(ctx, d.server(), databaseTablesQuery{})
}

type databaseTablesQuery struct{}

func (databaseTablesQuery) Call(b DatabaseBackend, self *banyan.Self) ([]DatabaseTable, error) {
	return b.ListTables(self)
}

// Rows returns a page of a table, in the order of its keys.
func (d DB) Rows(ctx context.Context, q RowQuery) (RowPage, error) {
	return banyan.Call(ctx, d.server(), databaseRowsQuery(q))
}

type databaseRowsQuery RowQuery

func (q databaseRowsQuery) Call(b DatabaseBackend, self *banyan.Self) (RowPage, error) {
	return b.BrowseRows(self, RowQuery(q))
}

func (q databaseRowsQuery) Audit() audit.Action {
	return audit.Action{Name: "db scan", Object: q.Table, Polled: true}
}

// Unsafe returns why the node should not be restarted now: groups of the database would have no quorum without it, two
// other nodes have no direct connection, or a node has TLS files with which it could not reconnect. It may return some
// reasons with an error.
func (d DB) Unsafe(ctx context.Context) (reasons []string, _ error) {
	replicas, err := d.Replicas(ctx)
	if errors.Is(err, banyan.ErrNoProcess) {
		return nil, nil // it has no part of a database
	}
	if err != nil {
		return nil, err
	}
	node := cmp.Or(d.Node, banyan.NodeOf(ctx).Name())
	obstacles, err := banyan.Call(ctx, d.server(), obstaclesQuery{node})
	return append(without(replicas, node), obstacles...), err
}

type obstaclesQuery struct{ Node banyan.Atom }

func (q obstaclesQuery) Call(b DatabaseBackend, self *banyan.Self) ([]string, error) {
	return b.RestartObstacles(self, q.Node)
}

// without says what the other nodes of a database lose with one.
func without(v Database, node banyan.Atom) (reasons []string) {
	others := slices.ContainsFunc(v.Nodes, func(n DatabaseNode) bool { return n.Name != node && n.State == "up" })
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
