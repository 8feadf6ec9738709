// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

const (
	entriesPerRequest = 1000 // the limit of a page
	millisecondLayout = "2006-01-02T15:04:05.000Z07:00"
)

func entityLogCommand() *cobra.Command {
	var k connection
	var f format
	var q logRequest
	c := &cobra.Command{
		Use: "log KIND KEY [LOG]", Short: "Print the entries of an entity's log", Args: cobra.RangeArgs(1, 3),
		Long: `Log prints the entries of one log of an entity, newest first. It does not start the entity. LOG can be omitted if
the kind has only one log. Kind and key may also be one argument, KIND/KEY, unless LOG is given.

If there are more entries, a message on standard error has the --cursor for the next page. -o wide and -o json add the
cursor of each entry. For a long log, use -n 0 -o jsonl: the other formats hold all entries in memory.`,
		Example: `  banyan entity log account ann --node a@127.0.0.1
  banyan entity log account ann history --oldest-first -n 0 -o jsonl --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, args []string) error {
			kind, key, err := entityArgs(args[:min(len(args), 2)])
			if err != nil {
				return err
			}
			if err := f.check(); err != nil {
				return err
			}
			q.key = key
			if len(args) == 3 {
				q.log = args[2]
			}
			return k.withKind(c, kind, func(ctx context.Context, client *kindClient) (err error) {
				if q.log == "" {
					q.log, err = client.onlyLog(ctx)
					if err != nil {
						return err
					}
				}
				table := logTable()
				flush := func() error {
					defer func() { table.list = nil }()
					return table.print(c.OutOrStdout(), f)
				}
				next, err := client.readLog(ctx, q, func(page []ops.LogEntry) error {
					for _, e := range page {
						table.list = append(table.list, logEntryJSON{e.Cursor, e.Time, e.JSON})
					}
					if f.name == "jsonl" {
						return flush()
					}
					return nil
				})
				if err == nil {
					err = flush()
				}
				if err == nil && next != "" {
					client.log.print("there are more entries: continue with --cursor " + next)
				}
				return err
			})
		},
	}
	k.requestFlags(c)
	f.flags(c)
	c.Flags().IntVarP(&q.most, "most", "n", 50, "maximum number of entries, or 0 for all")
	c.Flags().StringVar(&q.cursor, "cursor", "", "continue after the entry with this cursor")
	c.Flags().BoolVar(&q.oldestFirst, "oldest-first", false, "start with the oldest entry")
	return strict(c)
}

// logRequest selects entries of a log.
type logRequest struct {
	key, log, cursor string
	most             int // 0: all
	oldestFirst      bool
}

// onlyLog returns the name of the kind's log, or an error unless it has exactly one.
func (c *kindClient) onlyLog(ctx context.Context) (string, error) {
	var names []string
	err := c.request(ctx, func(ctx context.Context, at ops.Place) (err error) {
		names, err = at.Logs(ctx, c.kind)
		return err
	})
	switch {
	case err != nil:
		return "", err
	case len(names) == 0:
		return "", coded{exitNotFound, fmt.Errorf("kind %q has no logs", c.kind)}
	case len(names) > 1:
		return "", usage("kind %q has several logs: give KIND KEY LOG, with one of %s", c.kind, printable(strings.Join(names, ", ")))
	}
	return names[0], nil
}

// readLog passes the selected entries to each, page by page. next is the cursor to continue with, or "" at the end.
func (c *kindClient) readLog(ctx context.Context, q logRequest, each func([]ops.LogEntry) error) (next string, _ error) {
	for done := 0; ; q.cursor = next {
		limit := entriesPerRequest
		if q.most > 0 {
			limit = min(limit, q.most-done)
		}
		var page ops.LogPage
		err := c.request(ctx, func(ctx context.Context, at ops.Place) (err error) {
			page, err = at.LogPage(ctx, ops.LogQuery{
				Kind: c.kind, Key: q.key, Log: q.log, Cursor: q.cursor, OldestFirst: q.oldestFirst, Limit: limit,
			})
			return err
		})
		if errors.Is(err, place.ErrInvalidPage) {
			return "", usage("invalid --cursor %q: want a cursor that this command has printed for this key and log", q.cursor)
		}
		if err == nil {
			err = each(page.Entries)
		}
		next, done = page.Next, done+len(page.Entries)
		if err != nil || next == "" || done == q.most {
			return next, err
		}
	}
}

// logEntryJSON is the output for an entry of a log. Its fields are a contract.
type logEntryJSON struct {
	Cursor string          `json:"cursor"`
	Time   time.Time       `json:"time"`
	Entry  json.RawMessage `json:"entry,omitempty"` // absent if the stored data has no JSON form
}

func logTable() rows[logEntryJSON] {
	return rows[logEntryJSON]{narrow: 2, head: []string{"TIME", "ENTRY", "CURSOR"},
		name: func(e logEntryJSON) string { return e.Cursor },
		cols: func(e logEntryJSON) []string {
			return []string{e.Time.Format(millisecondLayout), string(e.Entry), e.Cursor}
		}}
}
