// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
)

func dbCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "db",
		Short: "Inspect, back up and repair the database",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return usage("db needs a subcommand: status, tables, get, scan, backup, restore, compact, remove, recover or upgrade")
		},
	}
	c.AddCommand(dbStatusCommand(), dbTablesCommand(), dbGetCommand(), dbScanCommand(), dbBackupCommand(), dbRestoreCommand(), dbCompactCommand(), dbRemoveCommand(), dbRecoverCommand(), dbUpgradeCommand())
	return strict(c)
}

// askDB runs do with the database's inspector.
func askDB(ctx context.Context, k *connection, f *format, do func(context.Context, ops.DB) error) error {
	return k.askStored(ctx, f, func(ctx context.Context, node banyan.Atom) error { return explainDB(node, do(ctx, ops.DBAt(node))) })
}

// explainDB is explain for a node that may answer, and lack a majority.
func explainDB(node banyan.Atom, err error) error {
	if !errors.Is(err, db.ErrNoQuorum) {
		return explain(node, err)
	}
	if strings.Contains(err.Error(), " is unavailable: ") { // a server
		return coded{exitCode(err), fmt.Errorf("node %s: %w", node, cause(err))}
	}
	const advice = `"banyan db status" shows which nodes are down; get and scan can read without a quorum with --stale`
	return coded{exitCode(err), fmt.Errorf("node %s: %w (%s)", node, cause(err), advice)}
}

func dbStatusCommand() *cobra.Command {
	var k connection
	var f format
	groups := false
	c := &cobra.Command{
		Use: "status", Short: "Show the status of the database's nodes or Raft groups", Args: cobra.NoArgs,
		Long: `Status lists the nodes of the database. It then reports how many more node failures the cluster can
tolerate, whether it would survive the loss of a zone, and the progress of replicas that are
catching up. Without a quorum, it names the nodes that are needed on standard error.

LEADS, VOTES and LEARNS count the Raft groups in which a node is the leader, a voter or a learner.
One group holds the system tables. A node that is "gone" has been removed. Add "-o wide" to show
zones.`,
		Example: "  banyan db status --node shop@127.0.0.1\n  banyan db status --node shop@127.0.0.1 --groups",
		RunE: func(c *cobra.Command, _ []string) error {
			return askDB(c.Context(), &k, &f, func(ctx context.Context, i ops.DB) error {
				st, err := i.Status(ctx)
				if err != nil {
					return err
				}
				if why := leaderless(st); why != "" {
					fmt.Fprintln(c.ErrOrStderr(), "banyan: "+why)
				}
				r, noResilience := i.Resilience(ctx)
				if r.Outage != "" {
					fmt.Fprintln(c.ErrOrStderr(), "banyan: "+printable(r.Outage))
				}
				if groups {
					return dbGroupTable(st).print(c.OutOrStdout(), f)
				}
				table := dbNodeTable(st)
				if onServer(st) {
					if outage := serverOutage(ctx, i); outage != nil {
						fmt.Fprintln(c.ErrOrStderr(), "banyan:", printable(outage.Error()))
					}
					table.narrow, table.head = 4, []string{"NAME", "NUMBER", "STATE", "DATABASE"}
					table.cols = func(n dbNode) []string { return []string{n.Name, fmt.Sprint(n.Number), n.State, n.Database} }
					return table.print(c.OutOrStdout(), f)
				}
				if noResilience != nil || len(st.Nodes) == 1 { // the list is of use without it
					return table.print(c.OutOrStdout(), f)
				}
				for n := range table.list {
					table.list[n].addResilience(r)
				}
				if err = table.print(c.OutOrStdout(), f); err == nil && (f.name == "table" || f.name == "wide") {
					printResilience(c.OutOrStdout(), r, table.list)
				}
				return err
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	c.Flags().BoolVar(&groups, "groups", false, "show the Raft groups that the node has a replica of, instead of the nodes")
	return strict(c)
}

// leaderless says that a part of the database cannot be used, which the table of the nodes does not show; "": all can.
func leaderless(st ops.DatabaseStatus) string {
	n := 0
	for _, g := range st.Groups {
		n += count(0, g.Leader)
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d groups of the database are unavailable: they have no leader, and electing one needs a quorum of voters", n, len(st.Groups))
}

// dbNode is a node of the database in JSON.
type dbNode struct {
	Name          string  `json:"name"`
	Number        uint64  `json:"number"`
	State         string  `json:"state"`
	SilentSeconds float64 `json:"silent_seconds"`
	Leads         int     `json:"leads"`
	Votes         int     `json:"votes"`
	Learns        int     `json:"learns"`
	Database      string  `json:"database"`

	Zone      string      `json:"zone,omitempty"`
	Stopped   bool        `json:"stopped_gracefully,omitempty"`
	CatchUps  []dbCatchUp `json:"catching_up,omitempty"`
	Tolerates *int        `json:"cluster_tolerates,omitempty"` // more node failures
}

func dbNodeTable(st ops.DatabaseStatus) rows[dbNode] {
	r := rows[dbNode]{narrow: 7, name: func(n dbNode) string { return n.Name },
		head: []string{"NAME", "NUMBER", "STATE", "SILENT", "LEADS", "VOTES", "LEARNS", "DATABASE", "ZONE"},
		cols: func(n dbNode) []string {
			return []string{n.Name, fmt.Sprint(n.Number), n.State, time.Duration(n.SilentSeconds * float64(time.Second)).String(),
				strconv.Itoa(n.Leads), strconv.Itoa(n.Votes), strconv.Itoa(n.Learns), n.Database, printable(n.Zone)}
		}}
	for _, n := range st.Nodes {
		x := dbNode{Name: string(n.Name), Number: n.Number, State: n.State, SilentSeconds: n.Silent.Seconds(), Database: st.Database}
		for _, g := range st.Groups {
			x.Leads += count(n.Number, g.Leader)
			x.Votes += count(n.Number, g.Voters...)
			x.Learns += count(n.Number, g.Learners...)
		}
		r.list = append(r.list, x)
	}
	return r
}

func count(n uint64, list ...uint64) (k int) {
	for _, x := range list {
		if x == n {
			k++
		}
	}
	return k
}

// dbGroup is a replica of a group in JSON. Nodes are their numbers.
type dbGroup struct {
	Group    uint64   `json:"group"`
	Leader   uint64   `json:"leader"`
	Term     uint64   `json:"term"`
	Voters   []uint64 `json:"voters"`
	Learners []uint64 `json:"learners"`
	Storage  string   `json:"storage"`
	Missing  int      `json:"missing"`
	Applied  uint64   `json:"applied"`
	Commit   uint64   `json:"commit"`
	Quiet    bool     `json:"quiet"`
	Refused  string   `json:"refused,omitempty"`
}

func dbGroupTable(st ops.DatabaseStatus) rows[dbGroup] {
	names := map[uint64]string{}
	for _, n := range st.Nodes {
		names[n.Number] = printable(string(n.Name))
	}
	numbers := func(list ...uint64) string { return nodeNames(names, list) }
	r := rows[dbGroup]{narrow: 7, name: func(g dbGroup) string { return fmt.Sprint(g.Group) },
		head: []string{"GROUP", "STORAGE", "LEADER", "VOTERS", "LEARNERS", "MISSING", "REFUSED", "TERM", "APPLIED", "COMMIT", "QUIET"},
		cols: func(g dbGroup) []string {
			return []string{fmt.Sprint(g.Group), g.Storage, numbers(g.Leader), numbers(g.Voters...), numbers(g.Learners...), fmt.Sprint(g.Missing), g.Refused,
				fmt.Sprint(g.Term), fmt.Sprint(g.Applied), fmt.Sprint(g.Commit), fmt.Sprint(g.Quiet)}
		}}
	for _, g := range st.Groups {
		r.list = append(r.list, dbGroup{g.Group, g.Leader, g.Term, g.Voters, g.Learners, g.Storage, g.Missing, g.Applied, g.Commit, g.Quiet, g.Refused})
	}
	return r
}

// nodeNames lists nodes; 0 is none. One that is not known any more has its number.
func nodeNames(names map[uint64]string, list []uint64) string {
	var s []string
	for _, n := range list {
		switch name := names[n]; {
		case name != "":
			s = append(s, name)
		case n != 0:
			s = append(s, fmt.Sprint(n))
		}
	}
	return strings.Join(s, ",")
}

func dbTablesCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "tables", Aliases: []string{"ls"}, Short: "List the tables of the database", Args: cobra.NoArgs,
		Long: `Tables lists each table with its key and value types, its storage, and its current and desired
number of copies. 0 copies means that part of the table has no leader. If an in-memory table lost
rows because too many nodes stopped at once, the time of the loss is shown. -o wide and -o json
add the indexes.`,
		Example: "  banyan db tables --node shop@127.0.0.1",
		RunE: func(c *cobra.Command, _ []string) error {
			return k.askStored(c.Context(), &f, func(ctx context.Context, node banyan.Atom) error {
				list, err := ops.DBAt(node).TableInfos(ctx)
				if err != nil {
					return explainDB(node, err)
				}
				indexes, err := indexesByTable(ctx, node)
				if err != nil {
					return explainDB(node, err)
				}
				r := rows[dbTable]{narrow: 6, name: func(t dbTable) string { return printable(t.Name) },
					head: []string{"NAME", "KEY", "VALUE", "PARTITION", "STORAGE", "COPIES", "LOST", "INDEXES"},
					cols: func(t dbTable) []string {
						return []string{printable(t.Name), t.Key, t.Value, t.Partition, t.Storage, fmt.Sprintf("%d/%s", t.Present, t.Copies), t.LostAt, strings.Join(t.Indexes, ", ")}
					}}
				for _, t := range list {
					x := dbTable{Name: t.Name, Key: t.Key, Value: t.Value, Partition: t.Partition, Storage: t.Storage.String(), Copies: fmt.Sprint(t.Copies), Present: t.Present, Lost: t.Lost, Indexes: indexes[t.Name]}
					if t.Copies == db.Everywhere {
						x.Copies = "all"
					}
					if t.Lost > 0 {
						x.LostAt = time.Unix(t.LostAt, 0).UTC().Format(time.RFC3339)
					}
					r.list = append(r.list, x)
				}
				return r.print(c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

// dbTable is a table of the database in JSON. Copies is a number of nodes, or all; Lost is how often rows in memory were lost, LostAt when.
type dbTable struct {
	Name      string `json:"name"`
	Key       string `json:"key"`
	Value     string `json:"value"`
	Partition string `json:"partition,omitempty"`
	Storage   string `json:"storage"`
	Copies    string `json:"copies"`
	Present   int    `json:"present"`
	Lost      int    `json:"lost,omitempty"`
	LostAt    string `json:"lost_at,omitempty"`

	Indexes []string `json:"indexes,omitempty"`
}

// staleFlag is for when there is no majority.
func staleFlag(c *cobra.Command, stale *bool) {
	c.Flags().BoolVar(stale, "stale", false, "read the node's local replica, which may be out of date; works without a quorum")
}

func dbGetCommand() *cobra.Command {
	var k connection
	var f format
	stale := false
	c := &cobra.Command{
		Use: "get TABLE KEY", Short: "Print the row with a given key", Args: cobra.ExactArgs(2),
		Example: "  banyan db get accounts alice --node shop@127.0.0.1\n  banyan db get lines '[\"alice\",3]' --node shop@127.0.0.1",
		Long: `Get prints the current value of a row. Write the key as JSON, the way scan prints it: a string needs
no quotes, a struct is an array of its fields, and bytes are hexadecimal. Put a key that starts with
- last, after --.

The exit code is 3 if the row does not exist.`,
		RunE: func(c *cobra.Command, args []string) error {
			return askDB(c.Context(), &k, &f, func(ctx context.Context, i ops.DB) error {
				i.Stale = stale
				row, ok, err := i.Get(ctx, args[0], args[1])
				switch {
				case err != nil:
					return err
				case !ok:
					return coded{exitNotFound, fmt.Errorf("table %s has no row with key %s", args[0], args[1])}
				}
				r := rowTable()
				r.list = append(r.list, tableRow{Key: json.RawMessage(row.Key), Value: json.RawMessage(row.Value)})
				return r.print(c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	staleFlag(c, &stale)
	strict(c)
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		if text := err.Error(); strings.HasPrefix(text, "unknown shorthand flag") && strings.ContainsAny(text[len(text)-1:], "0123456789") {
			err = fmt.Errorf("%w: put a key that starts with - last, after --: banyan db get orders --node shop@127.0.0.1 -- -7", err)
		}
		return coded{exitUsage, err}
	})
	return c
}

func dbScanCommand() *cobra.Command {
	var k connection
	var f format
	var from, before string
	most, stale := 100, false
	c := &cobra.Command{
		Use: "scan TABLE", Short: "Print the rows of a table", Args: cobra.ExactArgs(1),
		Example: "  banyan db scan accounts --node shop@127.0.0.1 --from m -n 20 -o jsonl",
		Long: `Scan prints rows in key order, with keys and values as JSON. Rows are fetched in batches of a few
hundred. Each batch is consistent, but the whole scan is not a snapshot. -o jsonl streams the rows;
other formats buffer them.`,
		RunE: func(c *cobra.Command, args []string) error {
			if most < 0 {
				return usage("invalid -n: must not be negative")
			}
			return askDB(c.Context(), &k, &f, func(ctx context.Context, i ops.DB) error {
				i.Stale = stale
				return scanDB(ctx, i, args[0], from, before, most, f, c.OutOrStdout(), c.ErrOrStderr())
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	staleFlag(c, &stale)
	c.Flags().IntVarP(&most, "limit", "n", most, "maximum number of rows; 0 for all")
	c.Flags().StringVar(&from, "from", "", "start at this key, as JSON")
	c.Flags().StringVar(&before, "before", "", "stop before this key, as JSON")
	return strict(c)
}

func scanDB(ctx context.Context, i ops.DB, table, from, before string, most int, f format, out, notes io.Writer) error {
	return printRows(most, f, out, notes, func(yield func(tableRow) bool) error {
		return i.Scan(ctx, table, from, before, func(x ops.RowText) bool {
			return yield(tableRow{Key: json.RawMessage(x.Key), Value: json.RawMessage(x.Value)})
		})
	})
}
