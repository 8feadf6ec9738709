// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clusterhook"
)

// These three are tuples on the wire, and cannot gain fields.
func init() {
	banyan.RegisterType[DatabaseStatus]("{}")
	banyan.RegisterType[NodeStatus]("{}")
	banyan.RegisterType[GroupStatus]("{}")
}

// DatabaseStatus is the database as one of its nodes sees it.
type DatabaseStatus struct {
	// Database is its name. On PostgreSQL it describes the server, and there are no Groups.
	Database string
	// Node is the number of the node that was asked.
	Node uint64
	// Nodes includes those that are gone, and is sorted by number.
	Nodes []NodeStatus
	// Groups are those that have a replica on the node that was asked, sorted by number.
	Groups []GroupStatus
	// BadFrames counts the frames that the node received, and that were not meant for it.
	BadFrames uint64
}

// NodeStatus is a node of the database.
type NodeStatus struct {
	Number uint64
	Name   banyan.Atom
	// State is one of:
	//   - up
	//   - down: its process has exited, or no node hears it
	//   - unknown: the node that was asked does not hear it, and no majority has decided its state
	//   - dead: it has been down for so long that its replicas are replaced
	//   - leaving, gone: it is being removed, or has been
	State string
	// Silent is the time since the node that was asked has heard from it.
	Silent time.Duration
}

// GroupStatus is a replica of a Raft group. Nodes are identified by their numbers.
type GroupStatus struct {
	Group, Replica   uint64
	Leader, Term     uint64 // Leader is 0 if it is unknown
	Voters, Learners []uint64
	Storage          string // disk or ram
	// Missing is how many more nodes should have a replica and be heard: there are too few nodes, one is silent, or a
	// replica is being created.
	Missing         int
	Applied, Commit uint64 // Raft indexes
	Quiet           bool   // the group is idle
	Refused         string // why the replica is not running; empty if it is
}

// maxSilence is the time without a message after which a node no longer counts as alive.
const maxSilence = 3 * time.Second

// summarize resolves the numbers of nodes, and counts the voters that can be relied on. own are the connections of the
// node that has reported st, if they are known.
func (st DatabaseStatus) summarize(own clusterhook.Connections) (d Database) {
	nodes, index := map[uint64]NodeStatus{}, map[uint64]int{}
	for _, n := range st.Nodes {
		nodes[n.Number], index[n.Number] = n, len(d.Nodes)
		d.Nodes = append(d.Nodes, DatabaseNode{Name: n.Name, State: n.State, Silent: n.Silent})
	}
	for _, g := range st.Groups {
		group := DatabaseGroup{
			Number: g.Group, Leader: nodes[g.Leader].Name, Storage: g.Storage, Missing: g.Missing, Refused: g.Refused,
			Committed: g.Commit, Learners: len(g.Learners),
		}
		if g.Applied > 0 { // otherwise it installs its first snapshot, and the log of a table in memory begins high
			group.Behind = g.Commit - min(g.Applied, g.Commit)
		}
		for _, number := range g.Voters {
			n := nodes[number]
			group.Voters = append(group.Voters, n.Name)
			if n.State != "up" || n.Silent >= maxSilence {
				continue
			}
			group.Alive++
			if own.Relayed[string(n.Name)] != "" || number == st.Node && own.TLSProblem != "" {
				group.AtRisk++
			}
		}
		for _, number := range slices.Concat(g.Voters, g.Learners) {
			if i, ok := index[number]; ok {
				d.Nodes[i].Stores++
			}
		}
		if i, ok := index[g.Leader]; ok {
			d.Nodes[i].Leads++
		}
		d.Groups = append(d.Groups, group)
	}
	return d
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

// LacksQuorum reports whether at most half of the group's voters are alive.
func (g DatabaseGroup) LacksQuorum() bool { return len(g.Voters) > 0 && g.Alive*2 <= len(g.Voters) }

// Trouble returns a description of the group's most serious problem, or "" if it has none.
func (g DatabaseGroup) Trouble() string {
	switch {
	case g.Refused != "":
		return "replica is not running: " + g.Refused
	case g.LacksQuorum():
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
	Indexes                   []TableIndex
}

// TableIndex describes an index of a table.
type TableIndex struct {
	Name, Type string
	Unique     bool
	Ready      bool // it is no longer being built
}
