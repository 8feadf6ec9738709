// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/backupfile"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/setting"
)

func backupCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "backup", Short: "List, read, compare and retire backups", Args: cobra.NoArgs,
		Long: `Backup reads backups without starting a service. Only diff connects to a node. To write a backup, use "banyan db
backup". To restore, use "banyan entity restore" or "banyan db restore".

SOURCE is a backup file, - for standard input, or the directory or URL of scheduled backups. Of those, the newest is
read, or with --before the last one that is not later. A URL such as s3://bucket/path needs the program banyan-s3 in PATH.
If the backups are of several databases, as after a restore, choose one with --database.

Exit codes: 0 success, 1 failed, 2 invalid usage or backup, 3 no such kind or key.`,
		RunE: func(*cobra.Command, []string) error {
			return usage("backup needs a subcommand: ls, fetch, kinds, keys, get, export, diff or retire")
		},
	}
	c.AddCommand(backupListCommand(), backupFetchCommand(), backupKindsCommand(), backupKeysCommand(), backupGetCommand(),
		backupExportCommand(), backupDiffCommand(), backupRetireCommand())
	return strict(c)
}

// pointJSON is a row of "backup ls". Its fields are a contract.
type pointJSON struct {
	Time     time.Time `json:"time"`
	Service  string    `json:"service"`
	Type     string    `json:"type"` // full or incremental
	Bytes    int64     `json:"bytes"`
	Status   string    `json:"status"` // ok or broken
	Name     string    `json:"name"`
	Database string    `json:"database"`
	Parent   string    `json:"parent"` // "" unless the database was restored or copied
	// Successors is empty unless the database is retired.
	Successors []string `json:"successors"`
}

func backupListCommand() *cobra.Command {
	var s backupSource
	var f format
	c := &cobra.Command{
		Use: "ls [SOURCE]", Aliases: []string{"list"}, Short: "List the restore points in a directory or at a URL",
		Args: cobra.MaximumNArgs(1),
		Long: `Ls lists scheduled backups, oldest first. An incremental backup is broken if one that it depends on is missing.
PARENT is the database that DATABASE was restored or copied from. SUCCESSOR is set by "banyan backup retire".
Ls reads only names; "banyan backup kinds" verifies the content of a restore point.

SOURCE defaults to BANYAN_BACKUP_DIR, so you can omit it in a container of the service.`,
		Example: "  banyan backup ls s3://backups/shop",
		RunE: func(c *cobra.Command, args []string) error {
			location := setting.Getenv("BANYAN_BACKUP_DIR")
			if len(args) == 1 {
				location = args[0]
			} else if location == "" {
				return usage("backup ls needs the directory or URL of the backups, as SOURCE or in BANYAN_BACKUP_DIR")
			}
			source, err := s.at(c, location)
			err = errors.Join(err, f.check())
			if err != nil {
				return err
			}
			_, objects, err := listBackups(c.Context(), source)
			if err != nil {
				return err
			}
			list := describePoints(objects, source)
			if len(list) == 0 {
				fmt.Fprintln(c.ErrOrStderr(), "no restore points found: check SOURCE, --service, --database and --before")
			}
			return rows[pointJSON]{list: list, narrow: 8,
				head: []string{"TIME", "SERVICE", "TYPE", "BYTES", "STATUS", "DATABASE", "PARENT", "SUCCESSOR", "NAME"},
				name: func(p pointJSON) string { return p.Name },
				cols: func(p pointJSON) []string {
					return []string{p.Time.Format(time.RFC3339Nano), p.Service, p.Type, fmt.Sprint(p.Bytes), p.Status,
						p.Database, p.Parent, strings.Join(p.Successors, ","), p.Name}
				}}.print(c.OutOrStdout(), f)
		},
	}
	s.flags(c)
	f.flags(c)
	return strict(c)
}

// listBackups lists a location that must not name a single backup.
func listBackups(ctx context.Context, source backupset.Source) (backup.Store, []backup.Object, error) {
	store, name, err := source.Store()
	if err != nil {
		return nil, nil, sourceError(err)
	}
	if name != "" {
		return nil, nil, usage(`%s is a single backup: name its directory, or use "banyan backup kinds"`, name)
	}
	objects, err := store.List(ctx, "")
	return store, objects, err
}

// describePoints takes linear time, unlike a call of backupset.Chain for each point.
func describePoints(objects []backup.Object, source backupset.Source) (list []pointJSON) {
	type link struct {
		chain string
		milli int64
	}
	complete := map[link]bool{}
	catalogs := map[string]*backupset.Catalog{}
	for _, p := range backupset.PointsOf(objects, source.Service) {
		if !source.Before.IsZero() && p.Time.After(source.Before) {
			break
		}
		if catalogs[p.Service] == nil {
			catalogs[p.Service] = backupset.NewCatalog(objects, p.Service, "")
		}
		d := catalogs[p.Service].DatabaseOf(p)
		if source.Database != "" && d.Name != source.Database {
			continue
		}
		row := pointJSON{Time: p.Time, Service: p.Service, Type: "full", Bytes: p.Size, Status: "broken", Name: p.Name(),
			Database: d.Name, Parent: d.Parent, Successors: append([]string{}, d.Successors...)}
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
