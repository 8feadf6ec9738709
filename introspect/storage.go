// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
)

// Storage answers what only programs with a database can. Package introspect/storage has the one for packages db and
// place; it is apart, so that a program without a database need not carry one.
type Storage interface {
	// Database is the database as a node sees it; "" is the own one.
	Database(ctx context.Context, node banyan.Atom) (Database, error)
	// Placements are the processes of which the cluster has one.
	Placements(ctx context.Context, node banyan.Atom) ([]Placement, error)
	// Candidates are the nodes that may run a placed process, and why others may not.
	Candidates(ctx context.Context, node banyan.Atom, process string) ([]Candidate, error)
	// Move has a node run a placed process, and waits until it does.
	Move(ctx context.Context, node banyan.Atom, process string, to banyan.Atom) error
	// Rows are the rows of a table from a key on, most of them at most. next is the key that follows; empty: there is
	// none.
	Rows(ctx context.Context, node banyan.Atom, table, from string, most int) (rows []Row, next string, err error)
	// Unsafe says why a node may not be restarted now: which data would have no majority. Empty: it may.
	Unsafe(ctx context.Context, node banyan.Atom) ([]string, error)
}

// ReplicaStorage is what a Storage may be besides.
type ReplicaStorage interface {
	// Replicas is Database without the tables. The node answers by itself, at once, also without a majority.
	Replicas(ctx context.Context, node banyan.Atom) (Database, error)
}

// Replicas asks for the nodes and groups of a database in the quickest way that s has.
func Replicas(ctx context.Context, s Storage, node banyan.Atom) (Database, error) {
	if r, ok := s.(ReplicaStorage); ok {
		return r.Replicas(ctx, node)
	}
	return s.Database(ctx, node)
}

// How long a group that has a majority may take to know its leader, and how often that is asked.
const (
	leaderTime = 600 * time.Millisecond // Kubernetes gives a probe a second
	leaderPoll = 50 * time.Millisecond
)

// SettledReplicas is Replicas, but waits up to 0.6 s for leaders, as a transaction does. A replica forgets its leader
// when their link ends, and knows it again with the first heartbeat over the next link, or after an election.
func SettledReplicas(ctx context.Context, s Storage, node banyan.Atom) (Database, error) {
	leaderless := func(g DatabaseGroup) bool { return g.Leader == "" && g.Refused == "" && g.Alive*2 > len(g.Voters) }
	for began := time.Now(); ; {
		d, err := Replicas(ctx, s, node)
		if err != nil || time.Since(began) >= leaderTime || !slices.ContainsFunc(d.Groups, leaderless) {
			return d, err
		}
		sleep(ctx, leaderPoll)
		if ctx.Err() != nil {
			return d, nil
		}
	}
}

// Database is a replicated database.
type Database struct {
	Nodes  []DatabaseNode
	Groups []DatabaseGroup
	Tables []DatabaseTable
	// NoTables says why the tables are not known; empty if they are.
	NoTables string
}

// DatabaseNode is a node of it.
type DatabaseNode struct {
	Name          banyan.Atom
	State         string
	Silent        time.Duration
	Leads, Stores int // groups that it leads, and has a replica of, as far as the node that was asked knows
}

// DatabaseGroup is a group of replicas, which agree by majority.
type DatabaseGroup struct {
	Number    uint64
	Leader    banyan.Atom // "": nobody leads, and nothing can be written
	Voters    []banyan.Atom
	Learners  int // replicas that do not vote
	Alive     int // of the voters
	Storage   string
	Missing   int    // replicas that there should be
	Behind    uint64 // entries that this replica has yet to carry out
	Refused   string // why the replica does not run
	Committed uint64
	// AtRisk is how many of the voters that are alive are reached only through a relay, or could not reconnect. It is
	// set only in a node's view of itself.
	AtRisk int
}

// Tolerates returns how many more nodes may fail before one of the groups has no quorum, or -1 if one has none now. It
// leaves out groups that are meant to have a single replica.
func (d Database) Tolerates() int {
	least := len(d.Nodes) / 2
	for i, g := range d.Groups {
		if len(g.Voters) > 1 || len(g.Voters) == 1 && (g.Learners+g.Missing > 0 || i == 0) {
			spare := max(g.Alive-len(g.Voters)/2-1, -1)
			least = min(least, spare, max(spare-g.AtRisk, 0))
		}
	}
	return least
}

// Usable reports whether the group can be read and written.
func (g DatabaseGroup) Usable() bool {
	return g.Refused == "" && g.Leader != "" && g.Alive*2 > len(g.Voters)
}

// Trouble says what is wrong with a group; empty if nothing is.
func (g DatabaseGroup) Trouble() string {
	switch {
	case g.Refused != "":
		return "replica is not running: " + g.Refused
	case g.Alive*2 <= len(g.Voters) && len(g.Voters) > 0:
		return "no quorum: reads and writes are unavailable"
	case g.Leader == "":
		return "no leader"
	case g.Missing > 0:
		return "a replica is missing"
	}
	return ""
}

// DatabaseTable is a table of it.
type DatabaseTable struct {
	Name, Key, Value, Storage string
	Copies, Present           int
	Lost                      int // parts whose rows were lost, of a table in memory
}

// Row is one of a table, as JSON.
type Row struct{ Key, Value string }

// Candidate is a node as a place for a process.
type Candidate struct {
	Node       banyan.Atom
	Here, Fits bool
	Why        string // it does not fit
}

// Placement is a process of which the cluster has one.
type Placement struct {
	Name string
	Node banyan.Atom   // "": nobody has it
	Next []banyan.Atom // who would start it, the first one first
}

// EntityStorage is what a Storage may be besides: it tells of entities, of which package place has one for every key.
type EntityStorage interface {
	// Entities are those of one node; "" is the own one. hottest is how many of the busiest keys of each kind are
	// looked for. Without any it costs next to nothing.
	Entities(ctx context.Context, node banyan.Atom, hottest int) ([]EntityKind, error)
	// AllEntities are those of all nodes, as far as they answer a node.
	AllEntities(ctx context.Context, node banyan.Atom, hottest int) ([]EntityKind, []Failure, error)
}

// EntityKind is how the entities of one kind are on one node. Starts, Failed and Moves count from the node's start.
type EntityKind struct {
	Name    string
	Node    banyan.Atom
	Shards  int // parts of the keys that are here
	Awake   int
	Starts  uint64 // how often one was started, or woken
	Failed  uint64 // how often one could not be started
	Moves   uint64 // shards that came from other nodes
	Hottest []HotEntity
}

// HotEntity is an entity that gets many messages.
type HotEntity struct {
	Key   string
	Rate  float64 // messages in a second
	Queue int     // that wait
}
