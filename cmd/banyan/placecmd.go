// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/childname"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

// placeCommand is what is about placed processes.
func placeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "place",
		Short: "Inspect and move singletons and distributed trees",
		Long: `Place manages singletons, and trees whose children run on several nodes. NAME is "scheduler" for a
singleton, "ingest" for a tree, "ingest/reader" for all copies of a child, and "ingest/reader/7" for
one copy.

The commands connect to any node that runs package place, and need the cluster's cookie.

Exit codes: 0 success, 1 failed, 2 invalid usage, 3 no such process, or the node does not run
package place, 4 unreachable or timed out, 5 denied.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return usage("place needs a subcommand: ls, explain, move, stop or restart")
		},
	}
	c.AddCommand(placeListCommand(), placeExplainCommand(), placeMoveCommand(), placeStopCommand(), placeRestartCommand())
	return strict(c)
}

func placeListCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List placed processes and their nodes", Args: cobra.NoArgs,
		Long: `Ls lists the placed processes and their nodes. More than ten copies of a child are summarized in one
row, as are the shards of an entity kind. -o wide and -o json show one row for each.`,
		Example: "  banyan place ls --node a@127.0.0.1 -o wide",
		RunE: func(c *cobra.Command, _ []string) error {
			return k.askStored(c.Context(), &f, func(ctx context.Context, node banyan.Atom) error {
				list, err := ops.PlaceAt(node).Placements(ctx)
				if err != nil {
					return explain(node, err)
				}
				r := placementTable(list)
				if f.name == "table" {
					r.list = foldCopies(r.list)
				}
				return r.print(c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

// placementJSON is what is printed of one placed process. Its fields are a contract.
type placementJSON struct {
	Name  string   `json:"name"`
	Node  string   `json:"node"`  // "": nobody has it
	Token string   `json:"token"` // a number of 64 bits
	Next  []string `json:"next"`  // who would start it, the first one first
}

func placementTable(list []place.Placement) rows[placementJSON] {
	r := rows[placementJSON]{
		name:   func(p placementJSON) string { return p.Name },
		head:   []string{"NAME", "NODE", "TOKEN", "NEXT"},
		narrow: 3,
		cols: func(p placementJSON) []string {
			next := strings.Join(p.Next[:min(len(p.Next), manyNodes)], ",")
			if len(p.Next) > manyNodes {
				next += fmt.Sprintf(" and %d more", len(p.Next)-manyNodes)
			}
			return []string{p.Name, p.Node, p.Token, next}
		},
	}
	for _, p := range list {
		j := placementJSON{Name: p.Name, Node: string(p.Node), Token: fmt.Sprint(p.Token), Next: []string{}}
		for _, n := range p.Next {
			j.Next = append(j.Next, string(n))
		}
		r.list = append(r.list, j)
	}
	return r
}

// manyCopies is how many copies of a child have a row each in a table for people.
const manyCopies = 10

// foldCopies puts the copies of a child into one row, if they are many: entities have 256 shards.
func foldCopies(list []placementJSON) []placementJSON {
	copies := map[string][]placementJSON{}
	for _, p := range list {
		child, _, _ := childname.Split(p.Name)
		copies[child] = append(copies[child], p)
	}
	var short []placementJSON
	for _, p := range list {
		child, _, _ := childname.Split(p.Name)
		switch all := copies[child]; {
		case len(all) <= manyCopies:
			short = append(short, p)
		case p.Name == all[0].Name:
			short = append(short, placementJSON{Name: child + "/*", Node: countNodes(all)})
		}
	}
	return short
}

// manyNodes is how many nodes a row names.
const manyNodes = 5

// countNodes says how many each node has.
func countNodes(list []placementJSON) string {
	have := map[string]int{}
	for _, p := range list {
		have[p.Node]++
	}
	var text []string
	if have[""] > 0 {
		text = append(text, fmt.Sprintf("%d unplaced", have[""]))
	}
	delete(have, "")
	if len(have) > manyNodes {
		counts := slices.Sorted(maps.Values(have))
		each := fmt.Sprint(counts[0])
		if most := counts[len(counts)-1]; most > counts[0] {
			each += fmt.Sprint(" to ", most)
		}
		return strings.Join(append(text, fmt.Sprintf("%s on each of %d nodes", each, len(have))), ", ")
	}
	for _, node := range slices.Sorted(maps.Keys(have)) {
		text = append(text, fmt.Sprintf("%d on %s", have[node], node))
	}
	return strings.Join(text, ", ")
}
