// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"

	"github.com/banyan-go/banyan"
)

func init() {
	banyan.RegisterCall[resilienceQuery]("banyan_db_resilience")
	banyan.RegisterCall[troubleQuery]("banyan_db_trouble")
	banyan.RegisterType[Resilience]("#{}")
	banyan.RegisterType[CatchUp]("#{}")
	banyan.RegisterType[Trouble]("#{}")
}

// Resilience describes the failures that the database can tolerate. It ignores tables created with Replicas(1).
type Resilience struct {
	// Tolerates is the number of additional nodes, whichever they are, that can fail without any group losing
	// its quorum. It is -1 if a group has no quorum now. It relies only on nodes that are directly connected
	// to each other, and could reconnect.
	Tolerates int
	// Outage names the nodes that are needed for a quorum, and the remedy. It is empty if no node is.
	Outage string
	// Leads, Votes and Learns count the groups in which each node is the leader, a voter and a learner. A
	// leader also counts as a voter.
	Leads, Votes, Learns map[banyan.Atom]int
	// Zones lists the nodes by db.Options.Zone, omitting those without a zone. CriticalZones lists the zones
	// whose loss would cost a group its quorum.
	Zones         map[string][]banyan.Atom
	CriticalZones []string
	// Stopped are the nodes that are stopping gracefully, or have done so.
	Stopped []banyan.Atom
	// CatchUps are the replicas on reachable nodes that are far behind.
	CatchUps []CatchUp
}

// CatchUp is the progress of a replica that is far behind its leader.
type CatchUp struct {
	Group    uint64
	From, To banyan.Atom
	// Snapshot reports whether the replica is receiving a snapshot or waiting for one. It has received Bytes
	// of about Size, which is estimated from compressed files and may grow.
	Snapshot    bool
	Bytes, Size uint64
	// Entries is the number of log entries that the replica is missing, if Snapshot is false.
	Entries uint64
}

// Resilience is db.Inspector.Resilience.
func (d DB) Resilience(ctx context.Context) (Resilience, error) {
	return banyan.Call(ctx, d.server(), resilienceQuery{})
}

type resilienceQuery struct{}

func (resilienceQuery) Call(b DatabaseBackend, self *banyan.Self) (Resilience, error) {
	return b.Resilience(self)
}

// Trouble describes a node on which the database has stopped, and the cause.
type Trouble struct {
	Node banyan.Atom
	Why  string
}

// Troubles returns why the database has stopped on the node, or on all nodes that it knows. See db.Inspector.Troubles.
func (d DB) Troubles(ctx context.Context, ofAllNodes bool) ([]Trouble, error) {
	return banyan.Call(ctx, d.server(), troubleQuery{ofAllNodes})
}

type troubleQuery struct{ All bool }

func (q troubleQuery) Call(b DatabaseBackend, self *banyan.Self) ([]Trouble, error) {
	return b.Troubles(self, q.All)
}
