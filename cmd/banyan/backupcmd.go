// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/backupfile"
	"github.com/banyan-go/banyan/internal/backupset"
)

func backupCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "backup", Short: "List, read and compare backups", Args: cobra.NoArgs,
		Long: `Backup reads backups without starting a service. Only diff connects to a node. To write a backup, use "banyan db
backup". To restore, use "banyan entity restore" or "banyan db restore".

SOURCE is a backup file, - for standard input, or the directory or URL of scheduled backups. Of those, the newest is
read, or with --before the last one that is not later. A URL such as s3://bucket/path needs the program banyan-s3 in PATH.

Exit codes: 0 success, 1 failed, 2 invalid usage or backup, 3 no such kind or key.`,
		RunE: func(*cobra.Command, []string) error {
			return usage("backup needs a subcommand: ls, fetch, kinds, keys, get, export or diff")
		},
	}
	c.AddCommand(backupListCommand(), backupFetchCommand(), backupKindsCommand(), backupKeysCommand(), backupGetCommand(),
		backupExportCommand(), backupDiffCommand())
	return strict(c)
}

// pointJSON is a row of "backup ls". Its fields are a contract.
type pointJSON struct {
	Time    time.Time `json:"time"`
	Service string    `json:"service"`
	Type    string    `json:"type"` // full or incremental
	Bytes   int64     `json:"bytes"`
	Status  string    `json:"status"` // ok or broken
	Name    string    `json:"name"`
}

func backupListCommand() *cobra.Command {
	var s backupSource
	var f format
	c := &cobra.Command{
		Use: "ls SOURCE", Aliases: []string{"list"}, Short: "List the restore points in a directory or at a URL",
		Args: cobra.ExactArgs(1),
		Long: `Ls lists scheduled backups, oldest first. An incremental backup is broken if one that it depends on is missing.
Ls reads only names; "banyan backup kinds" verifies the content of a restore point.`,
		Example: "  banyan backup ls s3://backups/shop",
		RunE: func(c *cobra.Command, args []string) error {
			source, err := s.at(c, args[0])
			if err = errors.Join(err, f.check()); err != nil {
				return err
			}
			store, name, err := source.Store()
			if err != nil {
				return sourceError(err)
			}
			if name != "" {
				return usage(`%s is a single backup: name its directory, or use "banyan backup kinds"`, name)
			}
			points, err := backupset.List(c.Context(), store, source.Service)
			if err != nil {
				return err
			}
			list := describePoints(points, source.Before)
			if len(list) == 0 {
				fmt.Fprintln(c.ErrOrStderr(), "no restore points found: check SOURCE, --service and --before")
			}
			return rows[pointJSON]{list: list, narrow: 5,
				head: []string{"TIME", "SERVICE", "TYPE", "BYTES", "STATUS", "NAME"},
				name: func(p pointJSON) string { return p.Name },
				cols: func(p pointJSON) []string {
					return []string{p.Time.Format(time.RFC3339Nano), p.Service, p.Type, fmt.Sprint(p.Bytes), p.Status, p.Name}
				}}.print(c.OutOrStdout(), f)
		},
	}
	s.flags(c)
	f.flags(c)
	return strict(c)
}

// describePoints takes linear time, unlike a call of backupset.Chain for each point.
func describePoints(points []backupset.Point, before time.Time) (list []pointJSON) {
	type link struct {
		chain string
		milli int64
	}
	complete := map[link]bool{}
	for _, p := range points {
		if !before.IsZero() && p.Time.After(before) {
			break
		}
		row := pointJSON{p.Time, p.Service, "full", p.Size, "broken", p.Name()}
		if p.Since != 0 {
			row.Type = "incremental"
		}
		if p.Since == 0 || complete[link{p.Chain, p.Time.Add(-p.Since).UnixMilli()}] {
			row.Status, complete[link{p.Chain, p.Time.UnixMilli()}] = "ok", true
		}
		list = append(list, row)
	}
	return list
}

func backupFetchCommand() *cobra.Command {
	var s backupSource
	c := &cobra.Command{
		Use: "fetch SOURCE FILE|-", Short: "Copy a restore point to one uncompressed file", Args: cobra.ExactArgs(2),
		Long: `Fetch merges a full backup with its increments, verifies the result, and writes it to FILE or standard output. FILE
is replaced only by a complete backup. Its modification time is that of the restore point.`,
		Example: "  banyan backup fetch s3://backups/shop shop.backup --before 1h",
		RunE: func(c *cobra.Command, args []string) error {
			return s.read(c.Context(), c, args[0], func(r io.Reader) error {
				if args[1] == "-" {
					return copyBackup(c.OutOrStdout(), r)
				}
				err := writeOutput(c, args[1], func(w io.Writer) error { return copyBackup(w, r) })
				if err != nil || s.taken.IsZero() {
					return err
				}
				// servicetest.Rehearse starts its clock at the modification time.
				if err := os.Chtimes(args[1], time.Time{}, s.taken); err != nil {
					fmt.Fprintln(c.ErrOrStderr(), "warning: the file is complete, but its time was not set:", err)
				}
				return nil
			})
		},
	}
	s.flags(c)
	return strict(c)
}

func copyBackup(w io.Writer, r io.Reader) error {
	in, err := backupfile.NewReader(r)
	if err != nil {
		return err
	}
	if in.Increment {
		return usage("the backup is an increment: name the directory that has its full backup")
	}
	return backupfile.Merge(w, in)
}
