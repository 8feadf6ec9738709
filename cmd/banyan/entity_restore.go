// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
)

const notUndone = `A restore of keys does not undo what they have done since the backup: calls to other entities, posts, jobs and outside
effects stay, and pending ones still run. The posts that they have received since the backup come again only if
the turn of a restored sender happens again.
Jobs and delayed posts that were canceled or have run since the backup are not restored: add them again if a state expects them.`

func entityRestoreCommand() *cobra.Command {
	var k connection
	s := backupSource{restores: true}
	var options place.RestoreOptions
	var from, keyFile, prefix string
	var all bool
	c := &cobra.Command{
		Use:   "restore KIND --from SOURCE {KEY... | --keys FILE | --prefix TEXT | --all}",
		Short: "Put entities from a backup back into the running service", Args: cobra.MinimumNArgs(1),
		Long: `Restore gives the chosen entities the states that they have in a backup, and recreates deleted ones. All their changes
since the backup are lost. "banyan backup" describes SOURCE. The whole backup is verified first. Then each key is
committed separately, between two turns, with its indexes and unique values.

Keys that are not in the backup are reported and left unchanged. If you named one, the exit code is 3. A key fails, with
exit code 1, if the running build cannot read its state or if another entity has one of its unique values. --dry-run
does not check unique values.

An existing entity keeps its reminders. A deleted one gets back those that repeat or are not due yet. With --reminders,
both get those of the backup instead, and overdue ones fire again when the command has finished. To restore several
kinds with their reminders, run "banyan job pause --all" first.

A deleted entity gets its log back. A call that the restore undoes takes effect again if it is repeated with its
idempotency key, or by a reminder. For each key, standard error says what differs from a restore of the cluster.

` + notUndone,
		Example: `  banyan entity restore cart --from /var/backups/shop --before 1h --prefix user- --dry-run --node a@127.0.0.1
  banyan entity restore cart --from shop.backup user-42 user-43 --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, args []string) (err error) {
			kind, keys := args[0], args[1:]
			selectors := slices.DeleteFunc([]bool{len(keys) > 0, keyFile != "", prefix != "", all}, func(set bool) bool { return !set })
			switch {
			case from == "":
				return usage("--from is required: give a backup file, a directory or a URL")
			case len(selectors) != 1:
				return usage("after KIND, give exactly one of: keys as arguments, --keys, --prefix or --all")
			case from == "-" && keyFile == "-":
				return usage("--from and --keys cannot both read standard input")
			case keyFile != "":
				keys, err = readKeyFile(c, keyFile)
				if err != nil {
					return err
				}
			}
			return k.withKind(c, kind, func(ctx context.Context, client *kindClient) error {
				if err := client.check(ctx); err != nil {
					return err
				}
				x := restorer{client: client, options: options, out: c.OutOrStdout(), named: prefix == "" && !all}
				joined := joinKeys(s.entities(c, from, kind, hasPrefix(prefix)), client.keys(ctx, prefix, 0))
				if x.named {
					keys = slices.Compact(slices.Sorted(slices.Values(keys)))
					isNamed := func(key string) bool {
						_, found := slices.BinarySearch(keys, key)
						return found
					}
					joined = joinKeys(s.entities(c, from, kind, isNamed), withoutErrors(keys))
				}
				resume, err := x.pauseReminders(ctx, kind)
				if err != nil {
					return err
				}
				err = x.run(ctx, joined)
				err = errors.Join(err, resume())
				if err == nil && x.restored == 0 && s.before == "" && !s.taken.IsZero() {
					client.log.print("warning: this backup has the same states as the service: to choose an earlier one, use --before")
				}
				return err
			})
		},
	}
	k.requestFlags(c)
	s.flags(c)
	c.Flags().StringVar(&from, "from", "", "backup file, or directory or URL of scheduled backups")
	c.Flags().StringVar(&keyFile, "keys", "", "file with one key per line, plain or in double quotes; - for standard input")
	c.Flags().StringVar(&prefix, "prefix", "", "restore the keys that start with this text")
	c.Flags().BoolVar(&all, "all", false, "restore all keys of the kind")
	c.Flags().BoolVar(&options.DryRun, "dry-run", false, "report what would be restored, and change nothing")
	c.Flags().BoolVar(&options.Reminders, "reminders", false, "also replace the reminders; overdue ones fire again")
	return strict(c)
}

func withoutErrors[T any](list []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, v := range list {
			if !yield(v, nil) {
				return
			}
		}
	}
}

type restoreOutcome struct {
	place.RestoreResult
	err error
}

func (c *kindClient) restore(ctx context.Context, e place.BackupEntity, options place.RestoreOptions) (o restoreOutcome) {
	o.err = c.replace(ctx, func(ctx context.Context, at place.Remote) (err error) {
		o.RestoreResult, err = at.Restore(ctx, e, options)
		return err
	})
	return o
}

type restorer struct {
	client  *kindClient
	options place.RestoreOptions
	out     io.Writer
	named   bool // the user has listed the keys

	// blocked has the keys that need a unique value which another key of this restore may release.
	blocked      []joinedKey
	blockedBytes int
	lastPass     bool

	restored, unchanged, missing, failed, otherReminders int
}

// pauseReminders keeps a restored reminder from calling a key that is restored after it.
func (x *restorer) pauseReminders(ctx context.Context, kind string) (resume func() error, _ error) {
	nothing := func() error { return nil }
	if !x.options.Reminders || x.options.DryRun {
		return nothing, nil
	}
	name := placehook.RemindersOf + kind
	err := x.client.request(ctx, func(ctx context.Context, at ops.Place) error { return at.SetPaused(ctx, name, true) })
	resume = func() error {
		ctx := context.WithoutCancel(ctx) // also after an interrupt
		if err := x.client.request(ctx, func(ctx context.Context, at ops.Place) error { return at.SetPaused(ctx, name, false) }); err != nil {
			return fmt.Errorf(`reminders are still paused: run "banyan job resume '%s'": %w`, name, err)
		}
		return nil
	}
	if err != nil { // the pause may have been stored
		return nil, errors.Join(err, resume())
	}
	return resume, nil
}

func (x *restorer) run(ctx context.Context, keys iter.Seq2[joinedKey, error]) error {
	p := pipeline[joinedKey, restoreOutcome]{joinedKey.Size, x.restore, x.finish}
	err := p.run(ctx, keys)
	for err == nil && len(x.blocked) > 0 {
		again := x.blocked
		slices.Reverse(again) // keys may depend on each other in either order
		x.blocked, x.blockedBytes = nil, 0
		err = p.run(ctx, withoutErrors(again))
		x.lastPass = len(x.blocked) == len(again)
	}
	if err != nil && x.restored+x.unchanged+x.missing+x.failed == 0 {
		return err // "failed 0" would be misleading
	}
	_, printErr := fmt.Fprintln(x.out, x.summary())
	if x.otherReminders > 0 {
		x.client.log.print(fmt.Sprintf("warning: keys whose reminders differ from the backup: %d; see --reminders", x.otherReminders))
	}
	if x.restored > 0 {
		x.client.log.print(notUndone)
	}
	switch {
	case err != nil:
		return err
	case x.failed > 0:
		return errors.New("some keys cannot be restored: fix the reported causes, and repeat the command for those keys")
	case x.named && x.missing > 0:
		return coded{exitNotFound, errors.New(`some keys are not in the backup, and were left unchanged: see "banyan backup keys"`)}
	case !x.named && x.restored+x.unchanged == 0:
		return coded{exitNotFound, errors.New(`no key in the backup matches: see "banyan backup keys"`)}
	}
	return printErr
}

func (x *restorer) restore(ctx context.Context, j joinedKey) (o restoreOutcome) {
	if j.inBackup {
		o = x.client.restore(ctx, j.BackupEntity, x.options)
	}
	return o
}

func (x *restorer) finish(j joinedKey, o restoreOutcome) (err error) {
	switch {
	case !j.inBackup:
		x.missing++
		x.client.log.print(fmt.Sprintf("key %.200q is not in the backup", j.Key))
	case errors.Is(o.err, place.ErrTaken) && !x.lastPass && x.blockedBytes < pipelineBytes:
		x.blocked, x.blockedBytes = append(x.blocked, j), x.blockedBytes+j.Size()
	case errors.Is(o.err, place.ErrProtected):
		return cause(o.err)
	case errors.Is(o.err, errInterrupted) || o.err != nil && exitCode(o.err) != exitFailed:
		return fmt.Errorf("key %q: %w; it and the next %d keys may have been restored", j.Key, o.err, pipelineItems-1)
	case o.err != nil:
		x.client.log.print(fmt.Sprintf("key %q: %v", j.Key, cause(o.err)))
		x.failed++
		if x.failed == maxRejectedLines {
			return fmt.Errorf("stopped after %d failed keys: check that the backup is of this service", x.failed)
		}
	case o.Differed:
		x.restored++
		_, err = fmt.Fprintf(x.out, "%-14s  %s\n", statusOfKey(o.RestoreResult), keyLine(j.Key))
		if own := strings.TrimSuffix(strings.TrimSuffix(o.Caveats, placehook.OutboxCaveat), "; "); own != "" { // see notUndone
			x.client.log.print(fmt.Sprintf("key %.200q: %s", j.Key, own))
		}
	default:
		x.unchanged++
	}
	if o.OtherReminders {
		x.otherReminders++
	}
	x.client.log.periodic(x.summary() + " so far")
	return err
}

func (x *restorer) summary() string {
	verb := "restored"
	if x.options.DryRun {
		verb = "dry run: would restore"
	}
	return fmt.Sprintf("%s %d, unchanged %d, not in backup %d, failed %d", verb, x.restored, x.unchanged, x.missing, x.failed)
}
