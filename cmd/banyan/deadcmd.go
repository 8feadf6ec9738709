// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

// deadTime is the default timeout of retry and discard, which commit once for each dead letter.
const deadTime = 10 * time.Minute

func deadCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dead",
		Short: "List, retry and discard dead letters",
		Long: `A dead letter is a post, a job or a reminder that failed on every attempt. It is kept until you retry or
discard it.

The commands cover the whole cluster. They connect to one node that runs the service, and need the cluster's cookie.

Exit codes: 0 success, 1 failed, 2 invalid usage, 3 no such dead letter or the node has no placed processes,
4 unreachable or timed out, 5 denied.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return usage("dead needs a subcommand: ls, retry or discard") },
	}
	c.AddCommand(deadListCommand(), deadRetryCommand(), deadDiscardCommand())
	return strict(c)
}

func deadListCommand() *cobra.Command {
	var k connection
	var f format
	var filter workFilter
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List dead letters, oldest first", Args: cobra.NoArgs,
		Long: `Ls lists the dead letters of the cluster, oldest first. A job has no receiver, and a post from outside a process
has no sender. -o wide and -o json show the whole error, and the first 4 KiB of the message or the job's argument.`,
		Example: `  banyan dead ls --node a@127.0.0.1
  banyan dead ls --from wallet --error "connection refused" --node a@127.0.0.1
  banyan dead ls --name send_receipt -o json --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := filter.check(c); err != nil {
				return err
			}
			return k.askStored(c.Context(), &f, func(ctx context.Context, node banyan.Atom) error {
				list, err := filter.letters(ctx, node)
				if err != nil {
					return err
				}
				return printLetters(list, c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, time.Minute)
	f.flags(c)
	filter.flags(c, &k)
	return strict(c)
}

func deadRetryCommand() *cobra.Command {
	return resolution{do: ops.Place.RetryDeadLetter, done: "retried"}.command(&cobra.Command{
		Use: "retry {ID... | --all}", Short: "Send dead posts and run dead jobs again",
		Long: `Retry puts dead letters back into the outbox, with a new set of attempts. It does not wait for the outcome: one
that keeps failing returns to the list. A job keeps its id. A post arrives after those that were delivered meanwhile.

--all retries the dead letters that exist when the command starts, several at a time. Posts from one sender to one
receiver are retried oldest first.`,
		Example: `  banyan dead retry --all --name send_receipt --node a@127.0.0.1
  banyan dead retry "$(banyan dead ls -o name | head -1)"      # the oldest, with BANYAN_NODE set`,
	})
}

func deadDiscardCommand() *cobra.Command {
	return resolution{do: ops.Place.DiscardDeadLetter, done: "discarded", final: true}.command(&cobra.Command{
		Use: "discard {ID... | --all --confirm}", Short: "Delete dead letters",
		Long: `Discard deletes dead letters permanently: the posts are never delivered, and the jobs do not run again.

--all discards the dead letters that exist when the command starts, and needs --confirm.`,
		Example: `  banyan dead discard --all --name send_receipt --confirm --node a@127.0.0.1
  banyan dead discard "$(banyan dead ls -o name | head -1)"    # the oldest, with BANYAN_NODE set`,
	})
}

// workFilter selects dead letters or pending work. The zero value selects all.
type workFilter ops.WorkFilter

func (w *workFilter) flags(c *cobra.Command, k *connection) {
	c.Flags().StringVar(&w.Name, "name", "", "select only the message or job with this name, as it is listed")
	c.Flags().StringVar(&w.From, "from", "", "select only this sender, such as wallet:ann, or all senders of a kind")
	c.Flags().StringVar(&w.Error, "error", "", "select only those whose last error contains this text")
	_ = c.RegisterFlagCompletionFunc("name", k.completeJobs) // the flag exists
	offer(c, "from")
	offer(c, "error")
}

// check refuses an empty filter, so that an unset shell variable does not select everything.
func (w *workFilter) check(c *cobra.Command) error {
	for _, name := range []string{"name", "from", "error"} {
		if f := c.Flags().Lookup(name); f.Changed && strings.TrimSpace(f.Value.String()) == "" {
			return usage("--%s is empty: give a value, or omit the flag", name)
		}
	}
	return nil
}

// letters returns the selected dead letters, oldest first.
func (w *workFilter) letters(ctx context.Context, node banyan.Atom) ([]ops.DeadLetter, error) {
	list, err := ops.PlaceAt(node).FindDeadLetters(ctx, ops.WorkFilter(*w), math.MaxInt)
	if err != nil {
		return nil, entityError(node, err)
	}
	coldsort.Sort(list, func(a, b ops.DeadLetter) int {
		return cmp.Or(a.Failed.Compare(b.Failed), cmp.Compare(a.ID, b.ID))
	})
	return list, nil
}

// resolution is what retry and discard differ in.
type resolution struct {
	do    func(ops.Place, context.Context, string) error
	done  string
	final bool // it cannot be undone, so --all needs --confirm
}

// command adds the flags and the action to c.
func (r resolution) command(c *cobra.Command) *cobra.Command {
	var k connection
	var f format
	var filter workFilter
	var all, confirm bool
	c.Args = cobra.ArbitraryArgs
	c.RunE = func(c *cobra.Command, ids []string) error {
		switch err := filter.check(c); {
		case err != nil:
			return err
		case all == (len(ids) > 0):
			return usage(`%s needs either ids from "banyan dead ls" or --all`, c.Name())
		case filter != workFilter{} && !all:
			return usage("--name, --from and --error need --all")
		case all && r.final && !confirm:
			return usage(`--all deletes dead letters permanently: check them with "banyan dead ls", then add --confirm`)
		}
		return k.askStored(c.Context(), &f, func(ctx context.Context, node banyan.Atom) error {
			var resolved []resolvedJSON
			var err error
			if all {
				resolved, err = r.applyAll(ctx, node, filter)
			} else {
				resolved, err = r.apply(ctx, node, ids)
			}
			if err != nil && len(resolved) == 0 {
				return err
			}
			return errors.Join(err, printResolved(resolved, c.OutOrStdout(), f))
		})
	}
	k.flags(c, deadTime)
	f.flags(c)
	filter.flags(c, &k)
	c.Flags().BoolVar(&all, "all", false, "select all dead letters, or all that match --name, --from and --error")
	if r.final {
		c.Flags().BoolVar(&confirm, "confirm", false, "allow --all")
	}
	return strict(c)
}

// applyAll resolves the dead letters that match, and stops at the first error. One that no longer exists is not an
// error: another operator has resolved it. One that is protected does not keep the others from being discarded.
func (r resolution) applyAll(ctx context.Context, node banyan.Atom, filter workFilter) ([]resolvedJSON, error) {
	list, err := filter.letters(ctx, node)
	if err != nil {
		return nil, err
	}
	resolved, refused := make([]resolvedJSON, len(list)), make([]error, len(list))
	err = ops.ResolveAll(ctx, list, !r.final, func(i int) error {
		err := r.do(ops.PlaceAt(node), ctx, list[i].ID)
		if err == nil {
			resolved[i] = resolvedJSON{list[i].ID, r.done}
		} else if errors.Is(err, place.ErrNoDeadLetter) {
			return nil
		} else if errors.Is(err, place.ErrProtected) {
			refused[i] = err
			return nil
		}
		return err
	})
	err = cmp.Or(err, cmp.Or(refused...))
	return slices.DeleteFunc(resolved, func(r resolvedJSON) bool { return r.ID == "" }), entityError(node, err)
}

// apply resolves the dead letters in order. It continues after an id that does not exist, and stops at any other error.
func (r resolution) apply(ctx context.Context, node banyan.Atom, ids []string) ([]resolvedJSON, error) {
	var resolved []resolvedJSON
	var missing error
	for _, id := range ids {
		switch err := r.do(ops.PlaceAt(node), ctx, id); {
		case err == nil:
			resolved = append(resolved, resolvedJSON{id, r.done})
		case !errors.Is(err, place.ErrNoDeadLetter):
			return resolved, errors.Join(missing, entityError(node, err))
		default:
			missing = errors.Join(missing, fmt.Errorf("%q: %w", id, place.ErrNoDeadLetter))
		}
	}
	if missing != nil {
		return resolved, coded{exitNotFound, missing}
	}
	return resolved, nil
}

// letterJSON is the output for a dead letter. Its fields are a contract.
type letterJSON struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	From     string    `json:"from"` // "" for a post from outside a process
	To       string    `json:"to"`   // "" for a job
	Attempts int       `json:"attempts"`
	Failed   time.Time `json:"failed"`
	Error    string    `json:"error"`
	Payload  string    `json:"payload"` // JSON as a string, because it may be truncated
}

// narrowError is how many characters of an error the default table shows.
const narrowError = 60

func errorColumn(text string, f format) string {
	if r := []rune(text); len(r) > narrowError && f.name != "wide" {
		return string(r[:narrowError-3]) + "..."
	}
	return text
}

func printLetters(list []ops.DeadLetter, out io.Writer, f format) error {
	now := time.Now()
	r := rows[letterJSON]{narrow: 7, name: func(l letterJSON) string { return l.ID },
		head: []string{"ID", "NAME", "FROM", "TO", "ATTEMPTS", "AGE", "ERROR", "PAYLOAD"},
		cols: func(l letterJSON) []string {
			return []string{l.ID, l.Name, l.From, l.To, fmt.Sprint(l.Attempts), age(l.Failed, now), errorColumn(l.Error, f), l.Payload}
		}}
	for _, l := range list {
		r.list = append(r.list, letterJSON{l.ID, l.Name, l.From, l.To, l.Attempts, l.Failed.UTC(), l.Error, l.JSON})
	}
	return r.print(out, f)
}

// resolvedJSON is the output for a dead letter that was retried or discarded. Its fields are a contract.
type resolvedJSON struct {
	ID     string `json:"id"`
	Result string `json:"result"`
}

func printResolved(list []resolvedJSON, out io.Writer, f format) error {
	if len(list) == 0 && (f.name == "table" || f.name == "wide") {
		_, err := fmt.Fprintln(out, "no dead letters match")
		return err
	}
	return rows[resolvedJSON]{list: list, bare: true, narrow: 2, name: func(r resolvedJSON) string { return r.ID },
		cols: func(r resolvedJSON) []string { return []string{r.Result, r.ID} }}.print(out, f)
}
