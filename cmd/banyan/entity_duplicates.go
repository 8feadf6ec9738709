// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
)

func entityDuplicatesCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "duplicates KIND", Short: "List the values of unique indexes that several entities have", Args: cobra.ExactArgs(1),
		Long: `Duplicates lists the values that several entities got while a unique index was not in effect, with one row for each entity.
Change or delete all but one of them. It lists up to 1,000 values. While an index is being built, more can appear.`,
		Example: "  banyan entity duplicates account --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			return k.withKind(c, args[0], func(ctx context.Context, client *kindClient) error {
				var indexes []ops.IndexStatus
				var list []ops.Duplicate
				err := client.request(ctx, func(ctx context.Context, at ops.Place) (err error) {
					// The indexes are read first: one that is complete by then hides no duplicates.
					indexes, err = at.Indexes(ctx, client.kind)
					if err == nil {
						list, err = at.Duplicates(ctx, client.kind)
					}
					return err
				})
				if err != nil {
					return err
				}
				for _, x := range indexes {
					if x.Missing > 0 {
						client.log.print(fmt.Sprintf("index %q is being built: if it is unique, the list may be incomplete", x.Name))
					}
				}
				if len(list) >= ops.MaxDuplicates {
					client.log.print("there may be more: resolve these, then run the command again")
				}
				return duplicateTable(list).print(c.OutOrStdout(), f)
			})
		},
	}
	k.requestFlags(c)
	f.flags(c)
	return strict(c)
}

// duplicateJSON is the output for one entity that shares a value. Its fields are a contract.
type duplicateJSON struct {
	Index string `json:"index"`
	Value string `json:"value"`
	Key   string `json:"key"`
}

func duplicateTable(list []ops.Duplicate) rows[duplicateJSON] {
	r := rows[duplicateJSON]{narrow: 3, head: []string{"INDEX", "VALUE", "KEY"},
		name: func(d duplicateJSON) string { return d.Key },
		cols: func(d duplicateJSON) []string { return []string{d.Index, d.Value, d.Key} }}
	for _, d := range list {
		for _, key := range d.Keys {
			r.list = append(r.list, duplicateJSON{d.Index, d.Value, key})
		}
	}
	return r
}
