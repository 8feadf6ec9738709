// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
)

// Storage queries the database and placed processes. Package introspect/storage implements it for packages db and
// place. The implementation is separate so that programs without a database need not link one.
//
// In each method, node is the node to query, and "" is the local node.
type Storage interface {
	// Database returns the status of the database, as node sees it.
	Database(ctx context.Context, node banyan.Atom) (Database, error)
	// Placements returns the singletons: the processes that run once in the cluster.
	Placements(ctx context.Context, node banyan.Atom) ([]Placement, error)
	// Candidates reports which nodes may run a placed process, and why the others may not.
	Candidates(ctx context.Context, node banyan.Atom, process string) ([]Candidate, error)
	// Move moves a placed process to the node to, and waits until it runs there.
	Move(ctx context.Context, node banyan.Atom, process string, to banyan.Atom) error
	// Rows returns rows of a table, starting at the key from. most limits their number. next is the key of the
	// following row, or empty if there is none.
	Rows(ctx context.Context, node banyan.Atom, table, from string, most int) (rows []Row, next string, err error)
	// Unsafe returns the reasons why node should not be restarted now, such as data that would lose its quorum. It
	// returns none if a restart is safe.
	Unsafe(ctx context.Context, node banyan.Atom) ([]string, error)
}

// ReplicaStorage is an optional interface of a [Storage]. It reports on replicas without needing a quorum.
type ReplicaStorage interface {
	// Replicas is like Storage.Database, but omits the tables. The node responds immediately from local state, even
	// without a quorum.
	Replicas(ctx context.Context, node banyan.Atom) (Database, error)
}

// Replicas returns the nodes and replica groups of the database. It uses [ReplicaStorage] if s implements it, and
// s.Database otherwise.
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

// SettledReplicas is like [Replicas], but waits up to 0.6 s for groups to have a leader, as a transaction does. A
// replica forgets its leader when their connection closes, and learns it again from the first heartbeat on the next
// connection, or from an election.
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

// Database describes the status of the replicated database.
type Database struct {
	Nodes  []DatabaseNode
	Groups []DatabaseGroup
	Tables []DatabaseTable
	// NoTables is the reason why the tables could not be listed, or empty.
	NoTables string
}

// DatabaseNode describes a node of the database.
type DatabaseNode struct {
	Name          banyan.Atom
	State         string
	Silent        time.Duration
	Leads, Stores int // groups that it leads, and has a replica of, as far as the queried node knows
}

// DatabaseGroup describes a group of replicas, which commit by majority.
type DatabaseGroup struct {
	Number    uint64
	Leader    banyan.Atom // empty if there is no leader, in which case nothing can be written
	Voters    []banyan.Atom
	Learners  int // replicas that do not vote
	Alive     int // voters that are alive
	Storage   string
	Missing   int    // replicas that the group lacks
	Behind    uint64 // committed entries that this replica has not applied yet
	Refused   string // why the replica is not running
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

// Trouble returns a description of the group's most serious problem, or "" if it has none.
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

// DatabaseTable describes a table of the database.
type DatabaseTable struct {
	Name, Key, Value, Storage string
	Copies, Present           int
	Lost                      int // parts of an in-memory table whose rows were lost
}

// Row is a table row, with its key and value as JSON.
type Row struct{ Key, Value string }

// Candidate reports whether a node can run a placed process.
type Candidate struct {
	Node       banyan.Atom
	Here, Fits bool   // whether the process runs on the node, and whether it may
	Why        string // the reason if Fits is false
}

// Placement describes where a singleton runs.
type Placement struct {
	Name string
	Node banyan.Atom   // empty if no node has it
	Next []banyan.Atom // the nodes that would start it, in order of preference
}

// EntityStorage is an optional interface of a [Storage]. It reports on the entities of package place.
type EntityStorage interface {
	// Entities returns statistics for each entity kind on a node; "" is the local node. hottest is the number of
	// busiest keys to find for each kind. With 0, the call is very cheap.
	Entities(ctx context.Context, node banyan.Atom, hottest int) ([]EntityKind, error)
	// AllEntities is like Entities, but node collects the statistics of all nodes. It also returns the nodes that
	// did not respond.
	AllEntities(ctx context.Context, node banyan.Atom, hottest int) ([]EntityKind, []Failure, error)
}

// EntityKind holds the statistics of one entity kind on one node. Starts, Failed and Moves count from the node's start.
type EntityKind struct {
	Name    string
	Node    banyan.Atom
	Shards  int // shards that the node holds
	Awake   int
	Starts  uint64 // times that an entity was started or woken
	Failed  uint64 // times that an entity failed to start
	Moves   uint64 // shards that came from other nodes
	Hottest []HotEntity
}

// HotEntity describes an entity that receives many messages.
type HotEntity struct {
	Key   string
	Rate  float64 // messages per second
	Queue int     // messages in its mailbox
}
