// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/global"
	"github.com/banyan-go/banyan/pg"
)

// Group is a process group as a node sees it.
type Group struct {
	Scope, Name string
	Members     int
	// On are the nodes with members, and how many each has.
	On []Share
}

// Share is a node's part of something.
type Share struct {
	Node banyan.Atom
	N    int
}

// GlobalName is a name that the whole cluster knows, of package global.
type GlobalName struct {
	Name string
	PID  banyan.PID
}

// Groups is an answer.
type Groups struct {
	Groups  []Group
	Names   []GlobalName
	LeftOut int
}

const maxGroups = 500

// Groups lists the process groups and global names that a node knows; "" is the one that is looked through.
func (v View) Groups(ctx context.Context, node banyan.Atom) (Groups, error) {
	return put[Groups](ctx, v, groupsQuery{node})
}

// groupsQuery is answered where it is asked: other nodes know the same.
type groupsQuery struct{ Node banyan.Atom }

func (q groupsQuery) whom() banyan.Atom               { return q.Node }
func (q groupsQuery) at(node banyan.Atom) groupsQuery { return groupsQuery{node} }

// Call answers.
func (q groupsQuery) Call(s *inspector, self *banyan.Self) (Groups, error) {
	return answer(s, self, groupsQuery{cmp.Or(q.Node, s.node.Name())}, func([]part[Groups]) Groups { return Groups{} })
}

func (q groupsQuery) here(ctx context.Context, s *inspector) (g Groups, err error) {
	var scopes []pg.Scope
	s.node.BriefSamples(func(x *banyan.Sample) bool {
		if x.Kind != "*pg.server" {
			return true
		}
		if s.node.Complete(x); x.Name != "" {
			scopes = append(scopes, pg.Scope(x.Name))
		}
		return true
	})
	for _, scope := range scopes {
		names, err := scope.Groups(ctx)
		if err != nil {
			continue // it ends just now
		}
		for _, name := range names {
			if len(g.Groups) >= maxGroups {
				g.LeftOut++
				continue
			}
			pids, _ := scope.Members(ctx, name) // none: everybody has just left
			x := Group{Scope: string(scope), Name: clip(fmt.Sprint(name), 200), Members: len(pids)}
			on := map[banyan.Atom]int{}
			for _, pid := range pids {
				on[pid.Node]++
			}
			x.On = shares(on)
			g.Groups = append(g.Groups, x)
		}
	}
	slices.SortFunc(g.Groups, func(a, b Group) int { return cmp.Or(cmp.Compare(a.Scope, b.Scope), cmp.Compare(a.Name, b.Name)) })
	names, err := global.Names(ctx)
	if err != nil {
		return g, nil // global does not run here
	}
	for _, name := range names {
		if len(g.Names) >= maxGroups {
			g.LeftOut++
			continue
		}
		pid, err := global.Whereis(ctx, name)
		if err == nil {
			g.Names = append(g.Names, GlobalName{clip(fmt.Sprint(name), 200), pid})
		}
	}
	slices.SortFunc(g.Names, func(a, b GlobalName) int { return cmp.Compare(a.Name, b.Name) })
	return g, nil
}
