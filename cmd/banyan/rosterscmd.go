// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
)

func rostersCommand() *cobra.Command {
	var k connection
	var f format
	var search string
	var most int
	c := &cobra.Command{
		Use: "rosters [NAME]", Short: "List rosters, or the keys of one", Args: cobra.MaximumNArgs(1),
		Long: `Rosters lists the rosters (package roster) of all nodes. With a name, it lists that roster's keys, each
with its node, restarts and last error. Failing keys come first.

Exit codes: 0 success, 2 invalid usage, 3 not found, 4 unreachable or timed out, 5 denied, 6 some nodes did
not respond.`,
		Example: "  banyan rosters --node a@127.0.0.1\n  banyan rosters checks --search example.com --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			if most < 1 {
				return usage("invalid --most %d: want at least 1", most)
			}
			if len(args) == 0 && search != "" {
				return usage("--search needs the name of a roster")
			}
			return k.look(c.Context(), &f, func(ctx context.Context, v ops.View) error {
				if len(args) == 0 {
					return printRosters(ctx, c, f, v)
				}
				return printRosterKeys(ctx, c, f, v, ops.KeyQuery{Roster: args[0], Search: search}, most)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	c.Flags().StringVar(&search, "search", "", "list only the keys that contain this text")
	c.Flags().IntVarP(&most, "most", "n", 100, "maximum number of keys")
	return strict(c)
}

func printRosters(ctx context.Context, c *cobra.Command, f format, v ops.View) error {
	list, silent, err := v.Rosters(ctx)
	if err != nil {
		return err
	}
	head := []string{"ROSTER", "KEYS", "FAILING", "WAITING", "MOVING", "ON", "REASON"}
	table := show(list, len(head), head, func(r ops.Roster) string { return r.Name }, func(r ops.Roster) []string {
		var on []ops.Share
		for _, node := range slices.Sorted(maps.Keys(r.Running)) {
			on = append(on, ops.Share{Node: node, N: r.Running[node]})
		}
		return []string{r.Name, known(r.Keys), known(r.Failing), known(r.Waiting), known(r.Moving), onNodes(on), r.Obstacle}
	})
	if err := table.print(c.OutOrStdout(), f); err != nil {
		return err
	}
	return partly(silent)
}

func printRosterKeys(ctx context.Context, c *cobra.Command, f format, v ops.View, q ops.KeyQuery, most int) error {
	var (
		keys   []ops.RosterKey
		page   ops.RosterKeys
		silent []ops.Failure
	)
	for {
		q.Limit = most - len(keys)
		var missing []ops.Failure
		var err error
		page, missing, err = v.RosterKeys(ctx, q)
		if err != nil {
			return err
		}
		if len(missing) > 0 {
			silent = missing
		}
		keys = append(keys, page.Rows...)
		if !page.More || len(keys) == most {
			break
		}
		last := keys[len(keys)-1]
		q.AfterStatus, q.After = last.Status, last.Key
	}
	head := []string{"KEY", "STATUS", "NODE", "RESTARTS", "LAST ERROR", "MOVING TO"}
	table := show(keys, 5, head, func(k ops.RosterKey) string { return k.Key }, func(k ops.RosterKey) []string {
		return []string{k.Key, string(k.Status), string(k.Node), known(k.History.Restarts), k.History.LastError, string(k.Target)}
	})
	if err := table.print(c.OutOrStdout(), f); err != nil {
		return err
	}
	if page.More { // the list itself is there, whatever becomes of this line
		_, _ = fmt.Fprintf(c.ErrOrStderr(), "%d of %d keys shown: raise --most, or use --search\n", len(keys), page.Matches)
	}
	return partly(silent)
}
