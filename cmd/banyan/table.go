// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/plaintext"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/etstext"
	"github.com/banyan-go/banyan/internal/ops"
)

func tableCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "table",
		Short: "Inspect a node's in-memory tables (package ets)",
		Args:  cobra.NoArgs,
		RunE:  func(*cobra.Command, []string) error { return usage("table needs a subcommand: ls or scan") },
	}
	c.AddCommand(tableListCommand(), tableScanCommand())
	return strict(c)
}

func tableListCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the tables of a node, with their statistics", Args: cobra.NoArgs,
		Example: "  banyan table ls --node shop@127.0.0.1 -o wide",
		RunE: func(c *cobra.Command, _ []string) error {
			return inspect(c.Context(), &k, &f, func(ctx context.Context, node banyan.Atom, i ops.TableReader) error {
				list, err := i.Tables(ctx)
				if err != nil {
					return explain(node, err)
				}
				return tableTable(tableInfos(string(node), list)).print(c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

func tableScanCommand() *cobra.Command {
	var k connection
	var f format
	var w etstext.Window
	most := 100
	c := &cobra.Command{
		Use: "scan TABLE", Short: "Print the rows of a table", Args: cobra.ExactArgs(1),
		Example: "  banyan table scan prices --node shop@127.0.0.1 --from tea -n 20 -o jsonl",
		Long: `Scan prints the rows of a named table, with keys and values as JSON, in key order if the table is
ordered. A row that exists throughout the scan is printed exactly once, regardless of concurrent
writes. Private tables cannot be read.

Keys and values that cannot be encoded as JSON, such as structs with unexported fields, are printed
as strings formatted by package fmt. Those longer than --cut bytes are printed as truncated strings.
-o jsonl streams the rows; other formats buffer them.`,
		RunE: func(c *cobra.Command, args []string) error {
			if most < 0 || w.Bytes < 1 {
				return usage("invalid -n or --cut: -n must not be negative, and --cut must be at least 1")
			}
			return inspect(c.Context(), &k, &f, func(ctx context.Context, node banyan.Atom, i ops.TableReader) error {
				return explain(node, scan(ctx, i, banyan.Atom(args[0]), w, most, f, c.OutOrStdout(), c.ErrOrStderr()))
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	c.Flags().IntVarP(&most, "limit", "n", most, "maximum number of rows; 0 for all")
	c.Flags().StringVar(&w.From, "from", "", "start at this key, as JSON (ordered tables)")
	c.Flags().StringVar(&w.Before, "before", "", "stop before this key, as JSON (ordered tables)")
	c.Flags().IntVar(&w.Bytes, "cut", 4096, "truncate keys and values to this many bytes, up to 65536")
	return strict(c)
}

// inspect runs do with an inspector of the node.
func inspect(ctx context.Context, k *connection, f *format, do func(context.Context, banyan.Atom, ops.TableReader) error) error {
	return k.ask(ctx, f, nil, func(ctx context.Context, node banyan.Atom) error {
		i, err := ops.ReadTables(ctx, node)
		if err != nil {
			return explain(node, err)
		}
		defer i.Close(ctx)
		return do(ctx, node, i)
	})
}

// batch is how many rows are printed at a time where that is possible.
const batch = 500

func scan(ctx context.Context, i ops.TableReader, table banyan.Atom, w etstext.Window, most int, f format, out, notes io.Writer) error {
	return printRows(most, f, out, notes, func(yield func(tableRow) bool) error {
		return i.Rows(ctx, table, w, func(x etstext.Row) bool {
			return yield(tableRow{json.RawMessage(x.Key), json.RawMessage(x.Value), x.Cut})
		})
	})
}

// printRows prints the rows that each yields, the first most of them; 0: all.
func printRows(most int, f format, out, notes io.Writer, each func(yield func(tableRow) bool) error) error {
	r, n, more := rowTable(), 0, false
	var failed error
	err := each(func(row tableRow) bool {
		if n++; most > 0 && n > most {
			more = true
			return false
		}
		r.list = append(r.list, row)
		if f.name == "jsonl" && len(r.list) == batch {
			failed = r.print(out, f)
			r.list = r.list[:0]
		}
		return failed == nil
	})
	if err := cmp.Or(err, failed); err != nil {
		return err
	}
	if err := r.print(out, f); err != nil {
		return err
	}
	if more {
		fmt.Fprintf(notes, "banyan: showing the first %d rows; -n 0 prints all\n", most)
	}
	return nil
}

// tableInfo is a table in JSON.
type tableInfo struct {
	Name       string  `json:"name"`
	Node       string  `json:"node"`
	Kind       string  `json:"kind"`
	Types      string  `json:"types"`
	Access     string  `json:"access"`
	Owner      string  `json:"owner,omitempty"`
	Heir       string  `json:"heir,omitempty"`
	AgeSeconds float64 `json:"age_seconds"`
	Rows       int     `json:"rows"`
	Cap        int     `json:"cap"`
	Bytes      int64   `json:"bytes_estimate"`
	Blocks     int     `json:"blocks"`
	Writes     uint64  `json:"writes"`
	Splits     uint64  `json:"splits"`
	Joins      uint64  `json:"joins"`
	Copies     uint64  `json:"copies"`
	Expired    uint64  `json:"expired"`
	Evicted    uint64  `json:"evicted"`
	Refused    uint64  `json:"refused"`
	EventsLost uint64  `json:"events_lost"`
}

func tableInfos(node string, list []ets.Stats) []tableInfo {
	all := make([]tableInfo, len(list))
	for i, s := range list {
		all[i] = tableInfo{Name: string(s.Name), Node: node, Kind: s.Kind, Types: s.Types, Access: s.Access.String(),
			Owner: pidText(s.Owner), Heir: pidText(s.Heir), AgeSeconds: s.Age.Round(time.Millisecond).Seconds(),
			Rows: s.Rows, Cap: s.Cap, Bytes: s.Bytes, Blocks: s.Blocks, Writes: s.Writes, Splits: s.Splits, Joins: s.Joins,
			Copies: s.Copies, Expired: s.Expired, Evicted: s.Evicted, Refused: s.Refused, EventsLost: s.EventsLost}
	}
	coldsort.Sort(all, func(a, b tableInfo) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Types, b.Types), cmp.Compare(a.Owner, b.Owner))
	})
	return all
}

func pidText(p banyan.PID) string {
	if p.IsZero() {
		return ""
	}
	return p.String()
}

func tableTable(list []tableInfo) rows[tableInfo] {
	return rows[tableInfo]{list: list, narrow: 7, name: func(t tableInfo) string { return printable(cmp.Or(t.Name, "-")) },
		head: []string{"NAME", "KIND", "ROWS", "MEMORY", "ACCESS", "OWNER", "TYPES", "HEIR", "CAP", "WRITES", "EXPIRED", "EVICTED", "REFUSED", "AGE"},
		cols: func(t tableInfo) []string {
			return []string{printable(t.Name), t.Kind, strconv.Itoa(t.Rows), "~" + byteSize(t.Bytes), t.Access, cmp.Or(t.Owner, "the node"),
				printable(t.Types), t.Heir, dashed(t.Cap), fmt.Sprint(t.Writes), fmt.Sprint(t.Expired), fmt.Sprint(t.Evicted), fmt.Sprint(t.Refused),
				time.Duration(t.AgeSeconds * float64(time.Second)).Round(time.Second).String()}
		}}
}

// dashed is a number, or "" for none, which is printed as a dash.
func dashed(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}

// tableRow is a row in JSON.
type tableRow struct {
	Key   json.RawMessage `json:"key"`
	Value json.RawMessage `json:"value"`
	Cut   bool            `json:"cut,omitempty"`
}

func rowTable() rows[tableRow] {
	return rows[tableRow]{narrow: 2, name: func(r tableRow) string { return printable(string(r.Key)) }, head: []string{"KEY", "VALUE"},
		cols: func(r tableRow) []string { return []string{printable(string(r.Key)), printable(string(r.Value))} }}
}

// printable is s if it cannot spoil a terminal or a table, else s in quotes.
func printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !plaintext.IsHarmless(r) }) {
		return strconv.Quote(s)
	}
	return s
}

// byteSize is a number of bytes for people.
func byteSize(n int64) string {
	f, unit := float64(n), 0
	for f >= 1000 && unit < 5 {
		f, unit = f/1024, unit+1
	}
	if unit == 0 {
		return strconv.FormatInt(n, 10) + " B"
	}
	return fmt.Sprintf("%.3g %ciB", f, " KMGTP"[unit])
}
