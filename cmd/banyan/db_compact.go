// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func dbCompactCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "compact", Short: "Erase deleted and overwritten rows from the disks of all nodes", Args: cobra.NoArgs,
		Long: `Compact erases deleted and overwritten rows from the data directories of all nodes, while the database keeps
serving. Each node rewrites all of its data, and needs free space for a second copy. Backups are not changed.

If some nodes cannot be compacted, the others still are, and the error names them. Fix the cause and run the command
again. The exit code is 6 if a node is down, 4 without a quorum or after a timeout, and 1 if a node fails.`,
		Example: "  banyan db compact --node shop@127.0.0.1",
	}
	return dbDoes(c, longTime, func(ctx context.Context, i ops.DB, _ []string) error {
		return codeCompactError(i.Compact(ctx))
	})
}

// codeCompactError distinguishes a database node that is down from a failed call to the node given by --node.
func codeCompactError(err error) error {
	if errors.Is(err, banyan.ErrNoConnection) && !errors.As(err, new(*banyan.OpError)) {
		return coded{exitPartial, err}
	}
	return err
}
