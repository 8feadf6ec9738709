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
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/wholefile"
	"github.com/banyan-go/banyan/place"
)

// longTime is how long commands may take that move replicas, or all rows.
const longTime = 24 * time.Hour

// dbDoes is a command that has the database do something, and says nothing if it is done.
func dbDoes(c *cobra.Command, timeout time.Duration, do func(ctx context.Context, i ops.DB, args []string) error) *cobra.Command {
	var k connection
	c.RunE = func(c *cobra.Command, args []string) error {
		f := format{name: "table"}
		return askDB(c.Context(), &k, &f, func(ctx context.Context, i ops.DB) error { return do(ctx, i, args) })
	}
	k.flags(c, timeout)
	return strict(c)
}

func dbBackupCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "backup FILE", Short: "Write a consistent backup of all tables to a file", Args: cobra.ExactArgs(1),
		Long: `Backup writes a consistent snapshot of all tables to FILE while the database keeps serving. Use -
for standard output. An existing file is replaced only by a complete backup; after a failure it is
unchanged.`,
		Example: "  banyan db backup shop.backup --node shop@127.0.0.1",
	}
	return dbDoes(c, longTime, func(ctx context.Context, i ops.DB, args []string) error {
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
	source := backupSource{restores: true}
	var paused bool
	c := &cobra.Command{
		Use: "restore FILE", Short: "Restore tables from a backup", Args: cobra.ExactArgs(1),
		Long: `Restore creates the tables of a backup in a database of any number of nodes. The tables must not
exist yet. They appear atomically, after the backup has been verified. Use - for standard input.
FILE may be compressed, or be a directory or URL with scheduled backups: see "banyan backup".

A service creates its tables at startup. To restore into a service, start it with an empty -data
directory and "-restore -" before you run this command, or let it read the file itself with
"-restore FILE".

The result is a new database. Its scheduled backups name that of FILE as their parent. Its jobs,
posts, reminders and consumers wait until you run "banyan job resume --all".

The exit code is 2 if the file is not a complete backup, a table already exists, or the restore point
is over 15 minutes older than --before. Nothing is restored in that case.`,
		Example: "  banyan db restore shop.backup --node shop@127.0.0.1",
	}
	source.flags(c)
	c.Flags().BoolVar(&paused, "paused", true, "pause all jobs, posts, reminders and consumers; --paused=false runs them at once")
	return dbDoes(c, longTime, func(ctx context.Context, i ops.DB, args []string) error {
		err := source.read(ctx, c, args[0], func(r io.Reader) (err error) {
			if paused {
				r, err = friend.Of[place.Placer]().PausedBackup(r)
				if err != nil {
					return err
				}
			}
			return i.Restore(ctx, r)
		})
		if errors.Is(err, db.ErrExists) {
			err = fmt.Errorf("%w: nothing was restored. Restore into a new database: "+
				"start the service with an empty -data directory (on Kubernetes, scale to 0 and delete the volume claims) "+
				"and with -restore FILE or -restore -", err)
		} else if err == nil && paused {
			fmt.Fprintln(c.ErrOrStderr(), `restored the backup; any jobs, posts, reminders and consumers are paused until you run "banyan job resume --all"`)
		} else if err == nil {
			fmt.Fprintln(c.ErrOrStderr(), "restored the backup")
		}
		if err == nil {
			fmt.Fprintln(c.ErrOrStderr(), acceptAdvice)
		}
		return err
	})
}

func dbRemoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "remove NODE", Short: "Remove a node from the database permanently", Args: cobra.ExactArgs(1),
		Long: `Remove removes a node from the database. If the node is running, the command waits until its
replicas have moved to other nodes. An unreachable node is removed immediately, and must not be
restarted with its old data directory.

The exit code is 3 if the node does not exist, and 1 if the removal is refused because a group would
lose its quorum.`,
		Example: "  banyan db remove shop3@10.0.0.3 --node shop1@10.0.0.1",
	}
	return dbDoes(c, longTime, func(ctx context.Context, i ops.DB, args []string) error {
		name, err := fullName(args[0])
		if err != nil {
			return err
		}
		return i.Remove(ctx, name)
	})
}

func dbUpgradeCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "upgrade", Short: "Finalize a rolling upgrade of the database", Args: cobra.NoArgs,
		Long: `Upgrade lets the database write formats that only the current build can read. You can roll back to
the previous build until you run this command, or until a day after the last node was updated.

If some nodes still run an older build, the error names them and the exit code is 1.`,
		Example: "  banyan db upgrade --node shop@127.0.0.1",
	}
	return dbDoes(c, answerTime, func(ctx context.Context, i ops.DB, _ []string) error { return i.Upgrade(ctx) })
}

func dbRecoverCommand() *cobra.Command {
	var confirm string
	var empty bool
	c := &cobra.Command{
		Use: "recover", Short: "Recover the database after a permanent loss of quorum", Args: cobra.NoArgs,
		Long: `Recover restores service after a majority of the nodes has been lost permanently. Without --confirm
it changes nothing and reports what data the node has. You can read that data with "get --stale" and
"scan --stale". Check every surviving node first, and start with the one that is most up to date.

With --confirm and the name of the database, the node continues alone with its own data, and other
nodes can join it. Recent transactions that only the lost nodes had are lost. The lost nodes must
not be restarted with their old data directories.

The report also lists the groups that have no surviving replica, with their tables. After all
surviving nodes have been recovered, --empty recreates these groups: their rows are lost, and the
tables become available again.`,
		Example: "  banyan db recover --node shop1@10.0.0.1\n  banyan db recover --node shop1@10.0.0.1 --confirm 1f0c5a7e9b3d2468\n  banyan db recover --empty --node shop1@10.0.0.1",
	}
	dbDoes(c, time.Minute, func(ctx context.Context, i ops.DB, _ []string) error {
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
			fmt.Fprintf(out, "Unreachable: %s\n", printable(strings.Join(r.Lost, ", ")))
		}
		for _, g := range r.Groups {
			fmt.Fprintf(out, "Group %d: this node has entries up to %d; tables: %s\n", g.Group, g.Last, printable(strings.Join(g.Tables, ", ")))
		}
		for _, g := range r.Empty {
			fmt.Fprintf(out, "Group %d: no surviving replica; rows are lost in tables: %s\n", g.Group, printable(strings.Join(g.Tables, ", ")))
		}
		switch {
		case !r.Done && len(r.Groups) == 0 && !empty:
			fmt.Fprintln(out, "Nothing was changed. To see how to recreate the groups that have no replica, add --empty")
			if len(r.Lost) > 0 {
				fmt.Fprintf(out, "First give up the unreachable nodes: --confirm %s\n", r.Database)
			}
			return nil
		case !r.Done:
			fmt.Fprintf(out, "Nothing was changed. To continue, and lose the data that only the other nodes had, add: %s %s\n", flag, r.Database)
			return nil
		case empty:
			fmt.Fprintln(out, "These groups were recreated empty.")
			return nil
		}
		fmt.Fprintln(out, "The database has been recovered. The last transactions before the failure may be missing.")
		return nil
	})
	c.Flags().StringVar(&confirm, "confirm", "", "name of the database; confirms recovery from this node's data")
	c.Flags().BoolVar(&empty, "empty", false, "recreate the groups that have no surviving replica, without their rows")
	return c
}
