// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/introspect/internal/dbstatus"
)

// maxSilence is how long nothing may have come from a node of the database that counts as alive.
const maxSilence = 3 * time.Second

// Database implements Storage.Database. It needs no Storage, because it does not import package db.
func (i internals) Database(ctx context.Context, from *banyan.Node, node banyan.Atom) (Database, error) {
	ctx, node = from.Context(ctx), cmp.Or(node, from.Name())
	status, err := dbstatus.StatusOf(ctx, node)
	if err != nil {
		return Database{}, err
	}
	v := i.Replicas(from, node, status)
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	tables, err := dbstatus.TablesOf(ctx, node)
	if err != nil { // as without a quorum, when the groups matter most
		v.NoTables = err.Error()
		return v, nil
	}
	for _, t := range tables {
		v.Tables = append(v.Tables, DatabaseTable{Name: t.Name, Key: t.Key, Value: t.Value,
			Storage: t.Storage.String(), Copies: t.Copies, Present: t.Present, Lost: t.Lost})
	}
	return v, nil
}

// Replicas converts the status that node has reported to the node from.
func (internals) Replicas(from *banyan.Node, node banyan.Atom, st dbstatus.Status) (v Database) {
	names, up := map[uint64]banyan.Atom{}, map[uint64]bool{}
	index := map[uint64]int{}
	var own clusterhook.Connections
	if node == from.Name() {
		own, _ = nodelocal.Get[clusterhook.Reporter](from).Report()
	}
	for _, n := range st.Nodes {
		names[n.Number], up[n.Number], index[n.Number] = n.Name, n.State == "up" && n.Silent < maxSilence, len(v.Nodes)
		v.Nodes = append(v.Nodes, DatabaseNode{Name: n.Name, State: n.State, Silent: n.Silent})
	}
	for _, g := range st.Groups {
		x := DatabaseGroup{Number: g.Group, Leader: names[g.Leader], Storage: g.Storage, Missing: g.Missing, Refused: g.Refused,
			Behind: g.Commit - min(g.Applied, g.Commit), Committed: g.Commit, Learners: len(g.Learners)}
		if g.Applied == 0 { // it is installing its first snapshot, and the log of a table in memory begins at a high index
			x.Behind = 0
		}
		for _, n := range g.Voters {
			x.Voters = append(x.Voters, names[n])
			if up[n] {
				x.Alive++
			}
			if up[n] && (own.Relayed[string(names[n])] != "" || n == st.Node && own.TLSProblem != "") {
				x.AtRisk++
			}
		}
		for _, n := range slices.Concat(g.Voters, g.Learners) {
			if i, ok := index[n]; ok {
				v.Nodes[i].Stores++
			}
		}
		if i, ok := index[g.Leader]; ok {
			v.Nodes[i].Leads++
		}
		v.Groups = append(v.Groups, x)
	}
	return v
}
