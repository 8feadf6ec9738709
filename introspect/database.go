// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"cmp"
	"context"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/replicahealth"
	"github.com/banyan-go/banyan/introspect/internal/dbstatus"
)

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
	names := map[uint64]banyan.Atom{}
	nodes := map[uint64]replicahealth.Node{}
	index := map[uint64]int{}
	var own clusterhook.Connections
	if node == from.Name() {
		own, _ = nodelocal.Get[clusterhook.Reporter](from).Report()
	}
	for _, n := range st.Nodes {
		names[n.Number] = n.Name
		nodes[n.Number] = replicahealth.Node{Name: string(n.Name), State: n.State, Silent: n.Silent, Self: n.Number == st.Node}
		index[n.Number] = len(v.Nodes)
		v.Nodes = append(v.Nodes, DatabaseNode{Name: n.Name, State: n.State, Silent: n.Silent})
	}
	for _, g := range st.Groups {
		x := DatabaseGroup{Number: g.Group, Leader: names[g.Leader], Storage: g.Storage, Missing: g.Missing, Refused: g.Refused,
			Behind: replicahealth.Behind(g.Applied, g.Commit), Committed: g.Commit, Learners: len(g.Learners)}
		x.Alive, x.AtRisk = replicahealth.Voters(g.Voters, nodes, own)
		for _, n := range g.Voters {
			x.Voters = append(x.Voters, names[n])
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
