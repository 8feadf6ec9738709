// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func treeCommand() *cobra.Command {
	var k connection
	var f format
	system := false
	c := &cobra.Command{
		Use: "tree [NODE]", Short: "Print supervision trees", Args: cobra.MaximumNArgs(1),
		Long: `Tree prints the supervision trees of one node or of all nodes, with restart counts and queued
messages. Of more than ten similar children it prints only the first; -o wide prints all.`,
		Example: "  banyan tree --node a@127.0.0.1 b@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			on := banyan.Atom("")
			if len(args) > 0 {
				var err error
				on, err = fullName(args[0])
				if err != nil {
					return err
				}
			}
			return k.look(c.Context(), &f, func(ctx context.Context, v ops.View) error {
				var list []ops.Tree
				err := about(ctx, v, on, func() (err error) { list, err = v.Trees(ctx, on); return err })
				if err != nil {
					return err
				}
				if f.name == "json" || f.name == "jsonl" {
					return printTreesJSON(c.OutOrStdout(), f, list)
				}
				if !system {
					for i := range list {
						list[i].Branches = list[i].Branches[:min(list[i].Own, len(list[i].Branches))]
					}
				}
				if f.name != "wide" {
					for i := range list {
						list[i].Branches = fold(list[i].Branches)
					}
				}
				return printTrees(c.OutOrStdout(), list)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	c.Flags().BoolVar(&system, "system", false, "include Banyan's system trees")
	return strict(c)
}

// maxAlike is how many brothers may look the same before only the first is printed.
const maxAlike = 10

var number = regexp.MustCompile(`[0-9]+`)

// fold leaves out brothers that differ from the one before them in the numbers of their names only, as the shards of
// entities do. One with something to remark, as restarts, stays.
func fold(list []ops.Branch) (short []ops.Branch) {
	for len(list) > 0 {
		size, looks := family(list)
		alike, end := 1, size
		for end < len(list) {
			n, l := family(list[end:])
			if l != looks {
				break
			}
			alike, end = alike+1, end+n
		}
		if alike <= maxAlike {
			end = size
		}
		short = append(append(short, list[0]), fold(list[1:size])...)
		if alike > maxAlike {
			short = append(short, ops.Branch{Depth: list[0].Depth, PID: list[0].PID, Name: fmt.Sprintf("and %d more like it", alike-1)})
		}
		list = list[end:]
	}
	return short
}

// family is how many branches the first one is with all below it, and what they look like.
func family(list []ops.Branch) (size int, looks string) {
	var b strings.Builder
	for i, x := range list {
		if i > 0 && x.Depth <= list[0].Depth {
			break
		}
		size++
		fmt.Fprintf(&b, "%d %s%s\n", x.Depth, number.ReplaceAllString(x.Name, "#"), remarks(x))
	}
	return size, b.String()
}

// silentTrees are the nodes that gave none.
func silentTrees(list []ops.Tree) (silent []ops.Failure) {
	for _, t := range list {
		if t.Silent != "" {
			silent = append(silent, ops.Failure{Node: t.Node, Why: t.Silent})
		}
	}
	return silent
}

// printTreesJSON prints them for programs; as jsonl each node in one line.
func printTreesJSON(w io.Writer, f format, list []ops.Tree) error {
	return cmp.Or(show(list, 0, nil, nil, nil).print(w, f), partly(silentTrees(list)))
}

func printTrees(w io.Writer, list []ops.Tree) error {
	var b strings.Builder
	for _, t := range list {
		if t.Silent != "" {
			continue
		}
		fmt.Fprintln(&b, printable(string(t.Node)))
		open := []bool{} // by depth, whether a brother is still to come
		for i, x := range t.Branches {
			last := true
			for _, y := range t.Branches[i+1:] {
				if y.Depth <= x.Depth {
					last = y.Depth < x.Depth
					break
				}
			}
			open = append(open[:min(x.Depth, len(open))], !last)
			for _, o := range open[:len(open)-1] {
				b.WriteString(map[bool]string{true: "│  ", false: "   "}[o])
			}
			b.WriteString(map[bool]string{true: "└─ ", false: "├─ "}[last] + printable(x.Name) + remarks(x) + "\n")
		}
		if t.LeftOut > 0 {
			fmt.Fprintf(&b, "   and the children of %s\n", several(t.LeftOut, "more supervisor", "more supervisors"))
		}
		if t.Others > 0 {
			fmt.Fprintf(&b, "   and %s not supervised on this node\n", several(t.Others, "process", "processes"))
		}
	}
	if _, err := io.WriteString(w, b.String()); err != nil {
		return err
	}
	return partly(silentTrees(list))
}

// remarks are what is worth a word about a branch.
func remarks(b ops.Branch) string {
	var s []string
	if b.Supervisor && b.Strategy != "" {
		s = append(s, b.Strategy)
	}
	if b.Recent > 0 {
		s = append(s, fmt.Sprintf("%d of %d restarts in %s", b.Recent, b.Intensity, b.Period))
	}
	if b.PID.IsZero() {
		s = append(s, b.Status)
	}
	if b.Restarts > 0 {
		s = append(s, "restarted "+several(b.Restarts, "time", "times"))
	}
	if b.Queue > 0 {
		s = append(s, several(b.Queue, "message queued", "messages queued"))
	}
	if b.LeftOut > 0 {
		s = append(s, several(b.LeftOut, "more child", "more children"))
	}
	if len(s) == 0 {
		return ""
	}
	return "  (" + strings.Join(s, ", ") + ")"
}
