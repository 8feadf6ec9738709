// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/introspect/storage"
)

func safeCommand() *cobra.Command {
	var k connection
	c := &cobra.Command{
		Use: "safe NODE", Short: "Say whether a node may be restarted now, and if not why", Args: cobra.ExactArgs(1),
		Long: `Safe asks whether the others can do without a node for a while: the database keeps its majority in each group, and no other node is missing.

Exit codes: 0 it may be restarted, 1 it may not, 2 wrong usage, 3 no such node, 4 not reached or no answer in time, 5 denied.`,
		Example: "  banyan node safe b@127.0.0.1 --node a@127.0.0.1 && ssh b systemctl restart shop",
		RunE: func(c *cobra.Command, args []string) error {
			node, err := fullName(args[0])
			if err != nil {
				return err
			}
			if k.node == "" {
				k.node = args[0]
			}
			return k.look(c.Context(), nil, func(ctx context.Context, v introspect.View) error {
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
func unsafeReasons(ctx context.Context, v introspect.View, node banyan.Atom) (reasons []string, err error) {
	nodes, err := v.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(nodes, func(n introspect.Node) bool { return n.Name == node }) {
		return nil, coded{exitNotFound, fmt.Errorf("no node of the cluster is called %s", node)}
	}
	more, err := storage.New(banyan.NodeOf(ctx)).Unsafe(ctx, node)
	if err != nil { // the node itself is asked, not the one of the view
		return nil, fmt.Errorf("only the node knows whether the database needs it, and %w", explain(node, err))
	}
	return append(introspect.Absent(nodes, node), more...), nil
}
