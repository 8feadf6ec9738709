// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

const (
	jobTime = 10 * time.Second // a node searches its work for up to three seconds
)

func jobCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "job", Aliases: []string{"jobs"},
		Short: "List jobs and pending posts; pause and resume job types",
		Long: `The job commands cover the whole cluster. Ls and pending connect to every node. For work that has failed on
every attempt, see "banyan dead".

Exit codes: 0 success, 1 failed, 2 invalid usage, 3 no such job type, 4 unreachable or timed out, 5 denied,
6 some nodes did not respond.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return usage("job needs a subcommand: ls, pending, pause or resume")
		},
	}
	c.AddCommand(jobListCommand(), jobPendingCommand(), pauseCommand(true, &cobra.Command{
		Use: "pause {NAME | --all}", Short: "Stop starting jobs of a type, or all background work",
		Long: `Pause stops all nodes from starting jobs of a type, within five seconds. Running jobs finish, and jobs can
still be added. The pause lasts until "banyan job resume", also across restarts.

With --all, it pauses all jobs, posts, reminders and consumers. Calls are still handled. That pause is independent of
those of single types.`,
		Example: "  banyan job pause send_receipt --node a@127.0.0.1",
	}), pauseCommand(false, &cobra.Command{
		Use: "resume {NAME | --all}", Short: "End the pause of a job type, or that of all background work",
		Example: "  banyan job resume send_receipt --node a@127.0.0.1",
	}))
	return strict(c)
}

// askJobs is like ask, but passes all members of the cluster, the connected one first.
func (k *connection) askJobs(ctx context.Context, f *format, do func(context.Context, ops.Places) error) error {
	return k.askStored(ctx, f, func(ctx context.Context, via banyan.Atom) error {
		members, err := clusterAt(via).Members(ctx)
		if err != nil {
			return explain(via, err)
		}
		nodes := ops.Places{via}
		for _, m := range members {
			if !m.State.Over() && m.Name != via {
				nodes = append(nodes, m.Name)
			}
		}
		return do(ctx, nodes)
	})
}

// printPartial prints what the nodes answered, and reports those that did not. If none did, it prints nothing.
func printPartial(nodes ops.Places, silent []ops.Unanswered, print func() error) error {
	if len(silent) == len(nodes) {
		return explain(silent[0].Node, silent[0].Err)
	}
	if err := print(); err != nil {
		return err
	}
	var failures []ops.Failure
	for _, s := range silent {
		why := cause(s.Err).Error()
		if errors.Is(s.Err, banyan.ErrNotUnderstood) {
			why = "the node runs another version"
		}
		failures = append(failures, ops.Failure{Node: s.Node, Why: why})
	}
	return partly(failures)
}

func jobListCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List job types with their backlog", Args: cobra.NoArgs,
		Long: `Ls lists the job types, summed over all nodes. WAITING counts the jobs that are due, also those on disk, and
those that wait for a client, an outbox or another build, or after NotNow. OLDEST is the longest time that a job that is
due has been in a node's memory. RETRYING counts the jobs that have failed and wait for their next attempt.`,
		Example: "  banyan job ls --node a@127.0.0.1",
		RunE: func(c *cobra.Command, _ []string) error {
			return k.askJobs(c.Context(), &f, func(ctx context.Context, nodes ops.Places) error {
				types, silent := nodes.Jobs(ctx)
				return printPartial(nodes, silent, func() error { return printJobTypes(types, c.OutOrStdout(), f) })
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

func printJobTypes(types []ops.JobStats, out io.Writer, f format) error {
	now := time.Now()
	head := []string{"NAME", "WAITING", "RUNNING", "OLDEST", "PAUSED", "RETRYING"}
	return show(types, len(head), head, func(j ops.JobStats) string { return j.Name }, func(j ops.JobStats) []string {
		oldest := ""
		if j.Oldest > 0 {
			oldest = age(now.Add(-j.Oldest), now)
		}
		return []string{j.Name, fmt.Sprint(j.Waiting), fmt.Sprint(j.Running), oldest, yes(j.Paused), fmt.Sprint(j.Retrying)}
	}).print(out, f)
}

func jobPendingCommand() *cobra.Command {
	var k connection
	var f format
	var filter workFilter
	var most int
	states := []string{string(ops.WorkRunning), string(ops.WorkWaiting), string(ops.WorkDelayed)}
	c := &cobra.Command{
		Use: "pending", Short: "List running, waiting and delayed jobs and posts", Args: cobra.NoArgs,
		Long: `Pending lists the jobs and posts that have not finished, the running ones first. A job has no receiver. A delayed
one is not due yet, or waits for a retry. TIME is how long a job has been running, or when it will be due. ATTEMPTS
counts those that have failed. -o wide and -o json add the id, the whole error and the payload. While all work is
paused, the list also has the reminders that are due.

Each node searches up to 50,000 items. A message on standard error says if the list may be incomplete.`,
		Example: `  banyan job pending --state running --node a@127.0.0.1
  banyan job pending --name send_receipt --error timeout -o wide --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, _ []string) error {
			switch err := filter.check(c); {
			case err != nil:
				return err
			case c.Flags().Changed("state") && !slices.Contains(ops.WorkStates, filter.State):
				return usage("invalid --state %q: want running, waiting or delayed", filter.State)
			case most == 0 || most > ops.MaxWork:
				most = ops.MaxWork
			}
			return k.askJobs(c.Context(), &f, func(ctx context.Context, nodes ops.Places) error {
				work, silent := nodes.Work(ctx, ops.WorkFilter(filter), most)
				if !work.Complete {
					defer c.PrintErrln("banyan: there may be more: raise -n, or filter with --name or --state")
				}
				return printPartial(nodes, silent, func() error { return printWork(work.List, c.OutOrStdout(), f) })
			})
		},
	}
	k.flags(c, jobTime)
	f.flags(c)
	filter.flags(c, &k)
	c.Flags().StringVar((*string)(&filter.State), "state", "", "select only this state: running, waiting or delayed")
	offer(c, "state", states...)
	c.Flags().IntVarP(&most, "most", "n", 100, "maximum number of jobs and posts, up to 1000")
	return strict(c)
}

// workJSON is the output for a job or a post that has not finished. Its fields are a contract.
type workJSON struct {
	ID       string    `json:"id"`
	Name     string    `json:"name"`
	State    string    `json:"state"`
	From     string    `json:"from"`
	To       string    `json:"to"`            // "" for a job
	Node     string    `json:"node"`          // "" unless it is running
	Time     time.Time `json:"time,omitzero"` // when it started, or will be due
	Named    string    `json:"named"`
	Attempts int       `json:"attempts"`
	Error    string    `json:"error"`
	Payload  string    `json:"payload"` // JSON as a string, because it may be truncated
}

func printWork(list []ops.Work, out io.Writer, f format) error {
	now := time.Now()
	r := rows[workJSON]{narrow: 8, name: func(w workJSON) string { return w.ID },
		head: []string{"NAME", "STATE", "FROM", "TO", "NODE", "TIME", "ATTEMPTS", "ERROR", "ID", "NAMED", "PAYLOAD"},
		cols: func(w workJSON) []string {
			when := age(w.Time, now)
			if w.State == string(ops.WorkDelayed) {
				when = "in " + age(now, w.Time)
			}
			return []string{w.Name, w.State, w.From, w.To, w.Node, when, fmt.Sprint(w.Attempts), errorColumn(w.Error, f),
				w.ID, w.Named, w.Payload}
		}}
	for _, w := range list {
		r.list = append(r.list, workJSON{w.ID, w.Name, string(w.State), w.From, w.To, string(w.Node), w.Time.UTC(), w.Named, w.Attempts, w.Error, w.JSON})
	}
	return r.print(out, f)
}

// pausedJSON is the output of pause and resume. Its fields are a contract.
type pausedJSON struct {
	Name   string `json:"name"`
	Result string `json:"result"`
}

// pauseCommand adds the flags and the action of pause, or of resume, to c.
func pauseCommand(pause bool, c *cobra.Command) *cobra.Command {
	var k connection
	var f format
	result := "resumed"
	if pause {
		result = "paused"
	}
	var all bool
	c.Args = cobra.MaximumNArgs(1)
	c.ValidArgsFunction = func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return k.completeJobs(c, args, typed)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if all == (len(args) > 0) {
			return usage(`%s needs either a name from "banyan job ls" or --all`, c.Name())
		}
		if all {
			args = []string{place.AllWork}
		}
		return k.askJobs(c.Context(), &f, func(ctx context.Context, nodes ops.Places) error {
			switch err := nodes.SetPaused(ctx, args[0], pause); {
			case errors.Is(err, ops.ErrUnknownJob):
				return coded{exitNotFound, fmt.Errorf(`%w ("banyan job ls" lists them)`, err)}
			case errors.Is(err, banyan.ErrNotUnderstood):
				return fmt.Errorf("%w: that node runs another version", err)
			case errors.Is(err, banyan.ErrNotDelivered): // it names the node
				return err
			case err != nil:
				return explain(nodes[0], err)
			}
			if !pause && !all {
				if types, _ := nodes.Jobs(ctx); ops.IsPaused(types, ops.AllWork) {
					c.PrintErrln(`banyan: all work is paused too, so these jobs keep waiting until "banyan job resume --all"`)
				}
			}
			return rows[pausedJSON]{list: []pausedJSON{{args[0], result}}, bare: true, narrow: 2,
				name: func(p pausedJSON) string { return p.Name },
				cols: func(p pausedJSON) []string { return []string{p.Result, p.Name} }}.print(c.OutOrStdout(), f)
		})
	}
	k.flags(c, jobTime)
	f.flags(c)
	c.Flags().BoolVar(&all, "all", false, "all jobs, posts, reminders and consumers")
	return strict(c)
}

// completeJobs offers the names of the job types.
func (k *connection) completeJobs(c *cobra.Command, _ []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	k.timeout = completeTime
	offerTypes := func(ctx context.Context, nodes ops.Places) error {
		types, _ := nodes.Jobs(ctx)
		for _, j := range types {
			if printable(j.Name) == j.Name {
				names = append(names, j.Name)
			}
		}
		return nil
	}
	_ = k.askJobs(c.Context(), &format{name: "name"}, offerTypes) // without an answer there is nothing to offer
	return names, cobra.ShellCompDirectiveNoFileComp
}
