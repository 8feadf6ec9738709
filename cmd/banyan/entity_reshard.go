// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func entityReshardCommand() *cobra.Command {
	var k connection
	c := &cobra.Command{
		Use: "reshard KIND SHARDS", Short: "Raise the number of shards of a kind while it is in use", Args: cobra.ExactArgs(2),
		Long: `Reshard raises the number of shards of a kind to a multiple of the current one, up to 4096, and waits until that
is done. Rows are copied while the entities keep working, and each shard then pauses as it does for a move.

The number cannot be lowered again. If the command is interrupted, the cluster finishes the work; repeat the command to
follow it. The program may declare the old or the new number with place.Shards.`,
		Example: "  banyan entity reshard cart 1024 --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			shards, err := strconv.Atoi(args[1])
			if err != nil || shards < 1 {
				return usage("invalid number of shards %q: give a positive number, such as 1024", args[1])
			}
			return k.askStored(c.Context(), &format{name: "table"}, func(ctx context.Context, node banyan.Atom) error {
				return entityError(node, reshard(ctx, ops.PlaceAt(node), args[0], shards, c.OutOrStdout()))
			})
		},
	}
	k.flags(c, longTime)
	return strict(c)
}

func reshard(ctx context.Context, at ops.Place, kind string, shards int, out io.Writer) error {
	poll := time.NewTicker(time.Second)
	defer poll.Stop()
	for last := (ops.ShardCount{}); ; {
		count, err := at.Reshard(ctx, kind, shards)
		if err != nil {
			return err
		}
		if count != last {
			fmt.Fprintf(out, "%s has %d of %d shards\n", printable(kind), count.Now, count.Target)
		}
		if count.Failure != "" && count.Failure != last.Failure {
			fmt.Fprintln(out, "retrying after:", printable(count.Failure))
		}
		last = count
		if count.Now == count.Target {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
