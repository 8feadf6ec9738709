// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func entityDeleteCommand() *cobra.Command {
	var k connection
	c := &cobra.Command{
		Use: "delete KIND/KEY", Short: "Delete the state and reminders of an entity", Args: cobra.RangeArgs(1, 2),
		Long: `Delete stops an entity between two turns, and deletes its state, reminders and logs. It returns when that is
durable. It is not an error if the key does not exist. If the kind contains a slash, give kind and key as two arguments.

The bytes stay on disk until a compaction: see "banyan db compact".`,
		Example: "  banyan entity delete cart/user-42 --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			kind, key, err := entityArgs(args)
			if err != nil {
				return err
			}
			return k.askStored(c.Context(), &format{name: "table"}, func(ctx context.Context, node banyan.Atom) error {
				if err := ops.PlaceAt(node).Delete(ctx, kind, key); err != nil {
					return entityError(node, err)
				}
				_, err := fmt.Fprintln(c.OutOrStdout(), "deleted", printable(kind+"/"+key))
				return err
			})
		},
	}
	k.flags(c, time.Minute)
	return strict(c)
}

func entityPruneCommand() *cobra.Command {
	var k connection
	c := &cobra.Command{
		Use: "prune KIND", Short: "Delete stored entities that are in their initial state", Args: cobra.ExactArgs(1),
		Long: `Prune deletes the stored entities of a kind that have no reminders, and whose state equals what their
constructor returns. Old data may have such a row for each key that was only read.

It runs the constructor for each stored key, and restarts the entities that are awake. It can be interrupted and
repeated.`,
		Example: "  banyan entity prune cart --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			return k.askStored(c.Context(), &format{name: "table"}, func(ctx context.Context, node banyan.Atom) error {
				n, err := ops.PlaceAt(node).Prune(ctx, args[0])
				if err != nil {
					return entityError(node, err)
				}
				_, err = fmt.Fprintf(c.OutOrStdout(), "pruned %d\n", n)
				return err
			})
		},
	}
	k.flags(c, longTime)
	return strict(c)
}
