// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
)

func entityIndexesCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "indexes KIND", Short: "List the indexes of a kind and their build progress", Args: cobra.ExactArgs(1),
		Long: `Indexes lists the indexes that the node declares for a kind. An index that was added to stored entities is built in
the background, and its queries fail until it is complete. So do the turns that take a value of a unique index. If it
makes no progress, search the logs for "entity cannot be indexed".`,
		Example: "  banyan entity indexes cart --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			return k.withKind(c, args[0], func(ctx context.Context, client *kindClient) error {
				var list []ops.IndexStatus
				err := client.request(ctx, func(ctx context.Context, at ops.Place) (err error) {
					list, err = at.Indexes(ctx, client.kind)
					return err
				})
				if err != nil {
					return err
				}
				return indexTable(list).print(c.OutOrStdout(), f)
			})
		},
	}
	k.requestFlags(c)
	f.flags(c)
	return strict(c)
}

// indexJSON is the output for one index. Its fields are a contract.
type indexJSON struct {
	Name       string `json:"name"`
	Complete   bool   `json:"complete"`
	ShardsDone *int   `json:"shards_done,omitempty"` // both only while it is being built
	Shards     int    `json:"shards,omitempty"`
}

func indexTable(list []ops.IndexStatus) rows[indexJSON] {
	r := rows[indexJSON]{narrow: 2, head: []string{"INDEX", "STATUS"}, name: func(x indexJSON) string { return x.Name },
		cols: func(x indexJSON) []string {
			if x.Complete {
				return []string{x.Name, "complete"}
			}
			return []string{x.Name, fmt.Sprintf("building: %d of %d shards done", *x.ShardsDone, x.Shards)}
		}}
	for _, s := range list {
		x := indexJSON{Name: s.Name, Complete: s.Missing == 0}
		if !x.Complete {
			x.ShardsDone, x.Shards = new(s.Shards-s.Missing), s.Shards
		}
		r.list = append(r.list, x)
	}
	return r
}
