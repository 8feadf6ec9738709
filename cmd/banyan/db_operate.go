// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/wholefile"
)

// longTime is how long commands may take that move replicas, or all rows.
const longTime = 24 * time.Hour

// dbDoes is a command that has the database do something, and says nothing if it is done.
func dbDoes(c *cobra.Command, timeout time.Duration, do func(ctx context.Context, i db.Inspector, args []string) error) *cobra.Command {
	var k connection
	c.RunE = func(c *cobra.Command, args []string) error {
		f := format{name: "table"}
		return askDB(c.Context(), &k, &f, func(ctx context.Context, i db.Inspector) error { return do(ctx, i, args) })
	}
	k.flags(c, timeout)
	return strict(c)
}

func dbBackupCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "backup FILE", Short: "Write all tables to a file, as they are at one moment", Args: cobra.ExactArgs(1),
		Long: `Backup writes all tables to a file, as they are at one moment, while the database is in use. An existing file is
replaced only by a complete backup; after a failure it is unchanged. - is the standard output.`,
		Example: "  banyan db backup shop.backup --node shop@127.0.0.1",
	}
	return dbDoes(c, longTime, func(ctx context.Context, i db.Inspector, args []string) error {
		if args[0] == "-" {
			return i.Backup(ctx, c.OutOrStdout())
		}
		before, _ := os.Stat(args[0])
		if before != nil && !before.Mode().IsRegular() {
			return usage("%s is not a regular file: name a file, or use - for the standard output", args[0])
		}
		target, err := filepath.EvalSymlinks(args[0])
		if err != nil {
			target = args[0]
		}
		if err := wholefile.Write(target, func(w io.Writer) error { return i.Backup(ctx, w) }); err != nil {
			if now, _ := os.Stat(args[0]); before != nil && now != nil && os.SameFile(before, now) {
				return fmt.Errorf("backup failed, %s is unchanged: %w", args[0], err)
			}
			return fmt.Errorf("back up to %s: %w", args[0], err)
		}
		written, err := os.Stat(args[0])
		if err != nil {
			return err
		}
		verb := "wrote"
		if before != nil {
			verb = "replaced"
		}
		fmt.Fprintf(c.ErrOrStderr(), "%s %s: a complete backup of %d bytes\n", verb, args[0], written.Size())
		return nil
	})
}

func dbRestoreCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "restore FILE", Short: "Make the tables of a backup, with their rows", Args: cobra.ExactArgs(1),
		Long: `Restore makes the tables of a backup in a database of any number of nodes, which must have no tables of these names.
They appear all at once, when the backup has proved to be whole; - is the standard input. Exit code 2: the file is no
whole backup, or a table is there. Nothing is restored then. A service makes its tables when it starts: start it with an
empty -data and with -restore - first, or have it read the file with -restore FILE.`,
		Example: "  banyan db restore shop.backup --node shop@127.0.0.1",
	}
	return dbDoes(c, longTime, func(ctx context.Context, i db.Inspector, args []string) error {
		var from io.Reader = c.InOrStdin()
		if args[0] != "-" {
			f, err := os.Open(args[0])
			if err != nil {
				return coded{exitUsage, err}
			}
			defer f.Close()
			from = f
		}
		err := i.Restore(ctx, from)
		if errors.Is(err, db.ErrExists) {
			err = fmt.Errorf("%w: nothing is restored. A backup goes into a new database: start the service with an empty -data and with -restore FILE or -restore -", err)
		} else if err == nil {
			fmt.Fprintln(c.ErrOrStderr(), "restored the backup")
		}
		return err
	})
}

func dbRemoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "remove NODE", Short: "Take a node out of the database for good", Args: cobra.ExactArgs(1),
		Long: `Remove takes a node out of the database. One that runs moves its replicas to others first, and is waited for; one that
is silent is gone at once, and must not be started with its folder again. If there is no such node the exit code is 3.
A removal is refused, with exit code 1, if a group would have no quorum without the node.`,
		Example: "  banyan db remove shop3@10.0.0.3 --node shop1@10.0.0.1",
	}
	return dbDoes(c, longTime, func(ctx context.Context, i db.Inspector, args []string) error {
		name, err := fullName(args[0])
		if err != nil {
			return err
		}
		return i.Remove(ctx, name)
	})
}

func dbUpgradeCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "upgrade", Short: "Let the database write what only the present build can read", Args: cobra.NoArgs,
		Long: `Upgrade ends the time in which nodes may go back to their older build. Without it that is a day after the last node
was updated. Exit code 1 names the nodes that are not updated yet.`,
		Example: "  banyan db upgrade --node shop@127.0.0.1",
	}
	return dbDoes(c, answerTime, func(ctx context.Context, i db.Inspector, _ []string) error { return i.Upgrade(ctx) })
}

func dbRecoverCommand() *cobra.Command {
	var confirm string
	var empty bool
	c := &cobra.Command{
		Use: "recover", Short: "Go on with what one node has, when a majority is lost for good", Args: cobra.NoArgs,
		Long: `Recover is for the case that so many nodes are lost for good that no majority is left. Without --confirm it changes
nothing, and says what the node has. What it has can be read at once, by get and scan with --stale. With the database's
name as --confirm the node goes on alone with what it has, and others may join it. What only the lost nodes had is lost:
the last transactions before they went. They must not be started with their folders again. Ask each node that is left
first, and begin with the one that has the most.

Parts of which no node that is left has a copy are named, too, with their tables. When all nodes that are left are
recovered, --empty lets these parts begin again with nothing: the rows in them are lost, and the tables go on.`,
		Example: "  banyan db recover --node shop1@10.0.0.1\n  banyan db recover --node shop1@10.0.0.1 --confirm 1f0c5a7e9b3d2468\n  banyan db recover --empty --node shop1@10.0.0.1",
	}
	dbDoes(c, time.Minute, func(ctx context.Context, i db.Inspector, _ []string) error {
		do, flag := i.Recover, "--confirm"
		if empty {
			do, flag = i.BeginEmpty, "--empty --confirm"
		}
		r, err := do(ctx, confirm)
		if err != nil {
			return err
		}
		out := c.OutOrStdout()
		if !empty {
			fmt.Fprintf(out, "Not heard: %s\n", printable(strings.Join(r.Lost, ", ")))
		}
		for _, g := range r.Groups {
			fmt.Fprintf(out, "Group %d: this node has it up to entry %d; tables: %s\n", g.Group, g.Last, printable(strings.Join(g.Tables, ", ")))
		}
		for _, g := range r.Empty {
			fmt.Fprintf(out, "Group %d: no node that is left has it; rows are lost of the tables: %s\n", g.Group, printable(strings.Join(g.Tables, ", ")))
		}
		switch {
		case !r.Done && len(r.Groups) == 0 && !empty:
			fmt.Fprintln(out, "Nothing is changed. To see how the groups that no node has can begin again: --empty")
			if len(r.Lost) > 0 {
				fmt.Fprintf(out, "Before that, give up the nodes that are not heard: --confirm %s\n", r.Database)
			}
			return nil
		case !r.Done:
			fmt.Fprintf(out, "Nothing is changed. To go on with this, and lose what only the others had: %s %s\n", flag, r.Database)
			return nil
		case empty:
			fmt.Fprintln(out, "These groups have begun again, with nothing.")
			return nil
		}
		fmt.Fprintln(out, "The database goes on. Transactions of the last moments before the others were lost may be missing.")
		return nil
	})
	c.Flags().StringVar(&confirm, "confirm", "", "the database's name: go on with what the node has")
	c.Flags().BoolVar(&empty, "empty", false, "let the groups begin again of which no node has a copy")
	return c
}
