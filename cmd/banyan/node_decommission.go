// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
)

func decommissionCommand() *cobra.Command {
	var k connection
	var dry bool
	c := &cobra.Command{
		Use: "decommission NODE", Short: "Drain a running node, move its data, remove it, and stop it", Args: cobra.ExactArgs(1),
		Long: `Decommission permanently removes a running node from its cluster. It drains the node, moves its
replicas to other nodes, removes it from the database, and makes it leave the cluster. A service
then exits with 0, and its data directory can be deleted. "banyan db status" shows the progress of
the replicas.

It is refused, with exit code 1 and without any change, if the other nodes would have no quorum. It
can be interrupted and repeated. For a node that is not running, use "banyan db remove".`,
		Example: "  banyan node decommission shop4@10.0.0.4",
		RunE: func(c *cobra.Command, args []string) error {
			node, err := fullName(args[0])
			if err != nil {
				return err
			}
			return k.with(c.Context(), func(ctx context.Context) error {
				return explainDB(node, decommission(ctx, node, dry, func(done string) { fmt.Fprintln(c.OutOrStdout(), done, node) }))
			})
		},
	}
	k.flags(c, longTime)
	c.Flags().BoolVar(&dry, "dry-run", false, "only check whether the node can be removed safely")
	return strict(c)
}

func decommission(ctx context.Context, node banyan.Atom, dry bool, report func(done string)) error {
	member, database := clusterAt(node), ops.DBAt(node)
	if _, err := member.Info(ctx); errors.Is(err, banyan.ErrNoConnection) {
		return fmt.Errorf(`%w; for a node that is not running, use "banyan db remove"`, err)
	} else if err != nil {
		return err
	}
	err := database.CanRemove(ctx, node)
	hasData := !errors.Is(err, banyan.ErrNoProcess) && !errors.Is(err, db.ErrNoNode)
	switch {
	case err != nil && hasData:
		return err
	case dry:
		report("would decommission")
		return nil
	}
	drain, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	if err := member.Quiesce(drain); err != nil {
		return fmt.Errorf(`%w; the node is still draining: repeat the command, or run "banyan node undrain"`, err)
	}
	report("drained")
	if hasData {
		if err := database.Remove(ctx, node); err != nil {
			return err
		}
		report("moved the data of")
	}
	// A service may exit before its answer has been sent.
	if err := member.Drain(ctx); err != nil && !errors.Is(err, banyan.ErrNoConnection) && !errors.Is(err, banyan.ErrDied) {
		return err
	}
	report("decommissioned")
	return nil
}
