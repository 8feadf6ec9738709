// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"slices"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/global"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/pg"
)

// Group describes a process group, as one node sees it.
type Group struct {
	Scope, Name string
	Members     int
	// On lists the nodes that have members, with the number on each.
	On []Share
}

// Share is a count for one node, such as its number of members of a group.
type Share struct {
	Node banyan.Atom
	N    int
}

// GlobalName is a cluster-wide name that is registered with package global.
type GlobalName struct {
	Name string
	PID  banyan.PID
}

// Groups is the result of [View.Groups].
type Groups struct {
	Groups  []Group
	Names   []GlobalName
	LeftOut int
}

const maxGroups = 500

// Groups returns the process groups and global names that a node knows, up to 500 of each; "" is the queried node.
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
	friend.Of[banyan.Node]().BriefSamples(s.node, func(x *procinfo.Sample) bool {
		if x.Kind != "*pg.server" {
			return true
		}
		friend.Of[banyan.Node]().CompleteSample(s.node, x)
		if x.Name != "" {
			scopes = append(scopes, pg.Scope(x.Name))
		}
		return true
	})
	slices.Sort(scopes)
	for _, scope := range scopes {
		names, err := scope.Groups(ctx)
		if err != nil {
			continue // it ends just now
		}
		shown := firstNames(names, maxGroups-len(g.Groups))
		g.LeftOut += len(names) - len(shown)
		for _, name := range shown {
			pids, _ := scope.Members(ctx, name.term) // none: everybody has just left
			on := map[banyan.Atom]int{}
			for _, pid := range pids {
				on[pid.Node]++
			}
			g.Groups = append(g.Groups, Group{Scope: string(scope), Name: name.text, Members: len(pids), On: Shares(on)})
		}
	}
	names, err := global.Names(ctx)
	if err != nil {
		return g, nil // global does not run here
	}
	shown := firstNames(names, maxGroups)
	g.LeftOut += len(names) - len(shown)
	for _, name := range shown {
		if pid, err := global.Whereis(ctx, name.term); err == nil {
			g.Names = append(g.Names, GlobalName{name.text, pid})
		}
	}
	return g, nil
}

// termName is the name of a group, or a global one.
type termName struct {
	term any
	text string
}

// firstNames are the first of some names, by their texts.
func firstNames(terms []any, most int) []termName {
	list := make([]termName, len(terms))
	for i, term := range terms {
		list[i] = termName{term, clip.Prefix(nameText(term), 200)}
	}
	coldsort.Sort(list, func(a, b termName) int { return cmp.Compare(a.text, b.text) })
	return list[:min(len(list), most)]
}

// nameText prints a name. One that was a string has become bytes.
func nameText(term any) string {
	switch t := term.(type) {
	case banyan.Atom:
		return string(t)
	case []byte:
		if utf8.Valid(t) {
			return string(t)
		}
	}
	return etf.Format(term)
}
