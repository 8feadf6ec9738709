// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// deadTime is the default timeout of retry and discard, which commit once for each dead letter.
const deadTime = 10 * time.Minute

func deadCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dead",
		Short: "List, retry and discard dead letters",
		Long: `A dead letter is a post or a job that failed on every attempt. It is kept until you retry or discard it.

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
	var filter nameFilter
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List dead letters, oldest first", Args: cobra.NoArgs,
		Long: `Ls lists the dead letters of the cluster, oldest first. A job has no receiver, and a post from outside a process
has no sender. -o wide and -o json show the whole error, and the first 4 KiB of the message or the job's argument.`,
		Example: `  banyan dead ls --node a@127.0.0.1
  banyan dead ls --name send_receipt -o json --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := filter.check(c); err != nil {
				return err
			}
			return k.ask(c.Context(), &f, nil, func(ctx context.Context, node banyan.Atom) error {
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
	filter.flags(c)
	return strict(c)
}

func deadRetryCommand() *cobra.Command {
	return resolution{do: place.Remote.RetryDeadLetter, done: "retried"}.command(&cobra.Command{
		Use: "retry {ID... | --all}", Short: "Send dead posts and run dead jobs again",
		Long: `Retry puts dead letters back into the outbox, with a new set of attempts. It does not wait for the outcome: one
that keeps failing returns to the list. A job keeps its id. A post arrives after those that were delivered meanwhile.

--all retries the dead letters that exist when the command starts, oldest first.`,
		Example: `  banyan dead retry --all --name send_receipt --node a@127.0.0.1
  banyan dead retry "$(banyan dead ls -o name | head -1)"      # the oldest, with BANYAN_NODE set`,
	})
}

func deadDiscardCommand() *cobra.Command {
	return resolution{do: place.Remote.DiscardDeadLetter, done: "discarded", final: true}.command(&cobra.Command{
		Use: "discard {ID... | --all --confirm}", Short: "Delete dead letters",
		Long: `Discard deletes dead letters permanently: the posts are never delivered, and the jobs do not run again.

--all discards the dead letters that exist when the command starts, and needs --confirm.`,
		Example: `  banyan dead discard --all --name send_receipt --confirm --node a@127.0.0.1
  banyan dead discard "$(banyan dead ls -o name | head -1)"    # the oldest, with BANYAN_NODE set`,
	})
}

// nameFilter selects dead letters by the name of their message or job. "" selects all.
type nameFilter struct{ name string }

func (n *nameFilter) flags(c *cobra.Command) {
	c.Flags().StringVar(&n.name, "name", "", "select only the message or job with this name, as ls prints it")
}

// check refuses an empty --name, so that an unset shell variable does not select everything.
func (n *nameFilter) check(c *cobra.Command) error {
	if n.name == "" && c.Flags().Changed("name") {
		return usage("--name is empty: give the name of a message or job, or omit the flag")
	}
	return nil
}

// letters returns the selected dead letters, oldest first.
func (n *nameFilter) letters(ctx context.Context, node banyan.Atom) (list []place.DeadLetter, _ error) {
	for l, err := range place.At(node).DeadLetters(ctx) {
		if err != nil {
			return nil, deadError(node, err)
		}
		if n.name == "" || l.Name == n.name {
			list = append(list, l)
		}
	}
	slices.SortFunc(list, func(a, b place.DeadLetter) int {
		return cmp.Or(a.Failed.Compare(b.Failed), cmp.Compare(a.ID, b.ID))
	})
	return list, nil
}

// resolution is what retry and discard differ in.
type resolution struct {
	do    func(place.Remote, context.Context, string) error
	done  string
	final bool // it cannot be undone, so --all needs --confirm
}

// command adds the flags and the action to c.
func (r resolution) command(c *cobra.Command) *cobra.Command {
	var k connection
	var f format
	var filter nameFilter
	var all, confirm bool
	c.Args = cobra.ArbitraryArgs
	c.RunE = func(c *cobra.Command, ids []string) error {
		switch err := filter.check(c); {
		case err != nil:
			return err
		case all == (len(ids) > 0):
			return usage(`%s needs either ids from "banyan dead ls" or --all`, c.Name())
		case filter.name != "" && !all:
			return usage("--name needs --all")
		case all && r.final && !confirm:
			return usage(`--all deletes dead letters permanently: check them with "banyan dead ls", then add --confirm`)
		}
		return k.ask(c.Context(), &f, nil, func(ctx context.Context, node banyan.Atom) error {
			if all {
				list, err := filter.letters(ctx, node)
				if err != nil {
					return err
				}
				for _, l := range list {
					ids = append(ids, l.ID)
				}
			}
			resolved, err := r.apply(ctx, node, ids, all)
			if err != nil && len(resolved) == 0 {
				return err
			}
			return errors.Join(err, printResolved(resolved, c.OutOrStdout(), f))
		})
	}
	k.flags(c, deadTime)
	f.flags(c)
	filter.flags(c)
	c.Flags().BoolVar(&all, "all", false, "select all dead letters, or all that match --name")
	if r.final {
		c.Flags().BoolVar(&confirm, "confirm", false, "allow --all")
	}
	return strict(c)
}

// apply resolves the dead letters in order. It continues after an id that does not exist, and stops at any other error.
// If the ids were listed by the command, a missing one is not an error: another operator has resolved it.
func (r resolution) apply(ctx context.Context, node banyan.Atom, ids []string, listed bool) ([]resolvedJSON, error) {
	var resolved []resolvedJSON
	var missing error
	for _, id := range ids {
		switch err := r.do(place.At(node), ctx, id); {
		case err == nil:
			resolved = append(resolved, resolvedJSON{id, r.done})
		case !errors.Is(err, place.ErrNoDeadLetter):
			return resolved, errors.Join(missing, deadError(node, err))
		case !listed:
			missing = errors.Join(missing, fmt.Errorf("%q: %w", id, place.ErrNoDeadLetter))
		}
	}
	if missing != nil {
		return resolved, coded{exitNotFound, missing}
	}
	return resolved, nil
}

func deadError(node banyan.Atom, err error) error {
	if errors.Is(err, banyan.ErrNotUnderstood) {
		return fmt.Errorf("%s runs a build without dead letters: update it, or use another node", node)
	}
	return entityError(node, err)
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

func printLetters(list []place.DeadLetter, out io.Writer, f format) error {
	now := time.Now()
	r := rows[letterJSON]{narrow: 7, name: func(l letterJSON) string { return l.ID },
		head: []string{"ID", "NAME", "FROM", "TO", "ATTEMPTS", "AGE", "ERROR", "PAYLOAD"},
		cols: func(l letterJSON) []string {
			if text := []rune(l.Error); len(text) > narrowError && f.name != "wide" {
				l.Error = string(text[:narrowError-3]) + "..."
			}
			return []string{l.ID, l.Name, l.From, l.To, fmt.Sprint(l.Attempts), age(l.Failed, now), l.Error, l.Payload}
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
