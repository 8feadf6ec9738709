// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/place"
)

// keyStatus is how a live entity compares with a backup. The values are a contract.
type keyStatus string

const (
	keyUnchanged    keyStatus = "unchanged"
	keyChanged      keyStatus = "changed"
	keyOnlyInBackup keyStatus = "only-in-backup"
	keyOnlyLive     keyStatus = "only-live"
)

func statusOfKey(r place.RestoreResult) keyStatus {
	switch {
	case !r.Existed:
		return keyOnlyInBackup
	case r.Differed:
		return keyChanged
	}
	return keyUnchanged
}

func backupDiffCommand() *cobra.Command {
	var k connection
	var s backupSource
	var f format
	var prefix string
	c := &cobra.Command{
		Use: "diff SOURCE KIND", Short: "Compare the entities in a backup with the live ones", Args: cobra.ExactArgs(2),
		Long: `Diff lists the keys whose state is changed, only-in-backup or only-live, in key order. It starts no entity, and does
not compare reminders. Each live state is read at a different time. Differences do not affect the exit code.

-o name omits the keys that are only live, so its output is valid for "banyan entity restore --keys". Review it first:
it includes every legitimate change and deletion since the backup.`,
		Example: "  banyan backup diff /var/backups/shop cart --before 1h -o name --node a@127.0.0.1 > keys.txt",
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			return k.withKind(c, args[1], func(ctx context.Context, client *kindClient) error {
				if err := client.check(ctx); err != nil {
					return err
				}
				d := backupDiff{client: client, out: c.OutOrStdout(), format: f, counts: map[keyStatus]int{}}
				return d.run(ctx, joinKeys(s.entities(c, args[0], args[1], hasPrefix(prefix)), client.keys(ctx, prefix, 0)))
			})
		},
	}
	k.requestFlags(c)
	s.flags(c)
	f.flags(c)
	c.Flags().StringVar(&prefix, "prefix", "", "only keys that start with this text")
	return strict(c)
}

// joinedKey is a key that is in a backup, in a list, or in both.
type joinedKey struct {
	place.BackupEntity // only Key unless inBackup
	inBackup, listed   bool
}

// joinKeys merges two sequences that are in key order.
func joinKeys(backup iter.Seq2[place.BackupEntity, error], list iter.Seq2[string, error]) iter.Seq2[joinedKey, error] {
	return func(yield func(joinedKey, error) bool) {
		nextEntity, stopEntities := iter.Pull2(backup)
		defer stopEntities()
		nextKey, stopKeys := iter.Pull2(list)
		defer stopKeys()
		e, backupErr, hasEntity := nextEntity()
		key, listErr, hasKey := nextKey()
		for hasEntity || hasKey {
			j := joinedKey{e, hasEntity && (!hasKey || e.Key <= key), hasKey && (!hasEntity || key <= e.Key)}
			if !j.inBackup {
				j.BackupEntity = place.BackupEntity{Key: key}
			}
			if err := errors.Join(backupErr, listErr); !yield(j, err) || err != nil {
				return
			}
			if j.inBackup {
				e, backupErr, hasEntity = nextEntity()
			}
			if j.listed {
				key, listErr, hasKey = nextKey()
			}
		}
	}
}

type backupDiff struct {
	client  *kindClient
	out     io.Writer
	format  format
	counts  map[keyStatus]int
	printed bool // an element of the JSON array
}

func (d *backupDiff) run(ctx context.Context, keys iter.Seq2[joinedKey, error]) (err error) {
	if err := (pipeline[joinedKey, restoreOutcome]{joinedKey.Size, d.compare, d.finish}).run(ctx, keys); err != nil {
		return err
	}
	if d.printed {
		_, err = fmt.Fprintln(d.out, "\n]")
	} else if d.format.name == "json" {
		_, err = fmt.Fprintln(d.out, "[]")
	}
	d.client.log.print(d.summary())
	return err
}

func (d *backupDiff) compare(ctx context.Context, j joinedKey) (o restoreOutcome) {
	if j.inBackup && j.listed {
		o = d.client.restore(ctx, j.BackupEntity, place.RestoreOptions{DryRun: true})
	}
	return o
}

func (d *backupDiff) finish(j joinedKey, o restoreOutcome) error {
	status := statusOfKey(o.RestoreResult)
	switch {
	case !j.inBackup:
		status = keyOnlyLive
	case errors.Is(o.err, place.ErrInvalidState): // only a state that differs is checked
		status = keyChanged
		d.client.log.print(problemWarning(j.Kind, j.Key, fmt.Sprint("it cannot be restored: ", cause(o.err))))
	case o.err != nil:
		return fmt.Errorf("compare key %q: %w", j.Key, o.err)
	}
	d.counts[status]++
	d.client.log.periodic(d.summary() + " so far")
	return d.print(j.Key, status)
}

func (d *backupDiff) print(key string, status keyStatus) (err error) {
	const object = `{"key":%s,"status":%q}`
	switch f := d.format.name; {
	case status == keyUnchanged, f == "name" && status == keyOnlyLive:
	case f == "name":
		_, err = fmt.Fprintln(d.out, keyLine(key))
	case f == "jsonl":
		_, err = fmt.Fprintf(d.out, object+"\n", keyJSON(key), status)
	case f == "json":
		separator := ","
		if !d.printed {
			separator, d.printed = "[", true
		}
		_, err = fmt.Fprintf(d.out, "%s\n  "+object, separator, keyJSON(key), status)
	default:
		_, err = fmt.Fprintf(d.out, "%-14s  %s\n", status, keyLine(key))
	}
	return err
}

func (d *backupDiff) summary() string {
	return fmt.Sprintf("changed %d, only in backup %d, only live %d, unchanged %d",
		d.counts[keyChanged], d.counts[keyOnlyInBackup], d.counts[keyOnlyLive], d.counts[keyUnchanged])
}
