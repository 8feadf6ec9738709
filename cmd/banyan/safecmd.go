// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func safeCommand() *cobra.Command {
	var k connection
	c := &cobra.Command{
		Use: "safe NODE", Short: "Check whether a node can be restarted safely", Args: cobra.ExactArgs(1),
		Long: `Safe checks whether the cluster can tolerate restarting a node: every database group must keep its
quorum, no other node may be down, the other nodes must be directly connected to each other, and all
nodes must have TLS files with which they could reconnect.

Exit codes: 0 safe to restart, 1 not safe, 2 invalid usage, 3 no such node, 4 unreachable or timed
out, 5 denied.`,
		Example: "  banyan node safe b@127.0.0.1 --node a@127.0.0.1 && ssh b systemctl restart shop",
		RunE: func(c *cobra.Command, args []string) error {
			node, err := fullName(args[0])
			if err != nil {
				return err
			}
			if k.node == "" {
				k.node = args[0]
			}
			return k.look(c.Context(), nil, func(ctx context.Context, v ops.View) error {
				reasons, err := unsafeReasons(ctx, v, node)
				switch {
				case err != nil:
					return err
				case len(reasons) > 0:
					return fmt.Errorf("do not restart %s now: %s", node, strings.Join(reasons, "; "))
				}
				_, err = fmt.Fprintf(c.OutOrStdout(), "%s may be restarted\n", node)
				return err
			})
		},
	}
	k.flags(c, answerTime)
	return strict(c)
}

// unsafeReasons are why a node may not be restarted.
func unsafeReasons(ctx context.Context, v ops.View, node banyan.Atom) (reasons []string, err error) {
	nodes, err := v.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(nodes, func(n ops.Node) bool { return n.Name == node }) {
		return nil, coded{exitNotFound, fmt.Errorf("the cluster has no node named %s", node)}
	}
	more, err := ops.DBAt(node).Unsafe(ctx)
	if err != nil { // the node itself is asked, not the one of the view
		return nil, fmt.Errorf("cannot check whether the database needs the node: %w", explain(node, err))
	}
	return append(ops.Absent(nodes, node), more...), nil
}
