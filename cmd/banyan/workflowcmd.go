// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func workflowCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "workflow", Aliases: []string{"workflows"}, Short: "List, inspect, cancel and repair workflow runs",
		Long: `The workflow commands cover the whole cluster. A run is named WORKFLOW/ID.

Exit codes: 0 success, 1 failed or already finished, 2 invalid usage, 3 no such run or no workflows,
4 unreachable or timed out, 5 denied.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return usage("workflow needs a subcommand: ls, get, retry, cancel, settle, abandon, delete or accept-timeouts")
		},
	}
	c.AddCommand(runListCommand(), runGetCommand(), runActionCommand(ops.RetryRun, "retrying", &cobra.Command{
		Short: "Continue parked or failing runs now",
		Long: `Retry calls the function of an unfinished run now, and does not wait for the outcome. A step that waits for a
retry runs at once, and one that has parked the run gets new attempts. Finished steps are not repeated.`,
	}), runActionCommand(ops.CancelRun, "canceling", &cobra.Command{
		Aliases: []string{"compensate"}, Short: "Cancel runs, and undo their steps",
		Long: `Cancel ends the waits of a run and cancels its children. The run then undoes its steps; the command does not
wait for that. An attempt that is under way is not interrupted, so the run may still complete.

A parked run compensates too. If it must first know whether a step has taken effect, it attempts that step again.
If it is then still parked, use "banyan workflow settle".`,
	}), runSettleCommand(), runActionCommand(ops.AbandonRun, "abandoned", &cobra.Command{
		Short: "Finish runs without undoing their steps",
		Long: `Abandon finishes a run at once as canceled, cancels its children, and undoes none of its own steps. Use it for
a parked run that you have dealt with by other means. It cannot be reversed, and needs --confirm.`,
	}), runActionCommand(ops.DeleteRun, "deleted", &cobra.Command{
		Short: "Delete finished runs",
		Long: `Delete removes a finished run before it expires, so that its id can start another. Cancel or abandon an unfinished
run first. It cannot be reversed, and needs --confirm.`,
	}), runAcceptCommand())
	return strict(c)
}

func (k *connection) askRuns(ctx context.Context, f *format, do func(context.Context, ops.Workflows) error) error {
	return k.askJobs(ctx, f, func(ctx context.Context, nodes ops.Places) error {
		switch err := do(ctx, ops.Workflows{Nodes: nodes}); {
		case errors.Is(err, ops.ErrRunsUnavailable) && !errors.Is(err, banyan.ErrNotUnderstood):
			return coded{exitUnreachable, explained{fmt.Errorf(`%w (see "banyan node ls" and "banyan db status")`, err)}}
		case errors.Is(err, ops.ErrRunsNotReady):
			return coded{exitUnreachable, explained{fmt.Errorf(`%w (see "banyan entity indexes banyan_workflow")`, err)}}
		case errors.Is(err, ops.ErrNoWorkflows):
			return coded{exitNotFound, err}
		case errors.Is(err, ops.ErrNoRun) && exitCode(err) != exitUnreachable:
			return coded{exitNotFound, fmt.Errorf(`%w (finished runs expire; see "banyan workflow ls")`, err)}
		default:
			return explain(banyan.Atom(nodes[0]), err)
		}
	})
}

func runNames(_ *cobra.Command, args []string) error {
	for _, name := range args {
		if !ops.ValidRunName(name) {
			return fmt.Errorf("invalid run %.200q: want WORKFLOW/ID", name)
		}
	}
	return nil
}

func runListCommand() *cobra.Command {
	var k connection
	var f format
	var filter ops.RunFilter
	var most int
	statuses := strings.Join(ops.RunStatuses, ", ")
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List runs by workflow, status and id prefix", Args: cobra.NoArgs,
		Long: `Ls lists runs by status, the parked ones first, and then from newest to oldest. STEP is the current step. ERROR
is why the run is parked, or else the last error. A run whose status changes meanwhile may be missed or listed twice.

A child run is listed only if it is parked, or with --children. "banyan workflow get" shows the children of a run.
Output for scripts has all children, unless you pass --workflow, --prefix or --children=false.`,
		Example: `  banyan workflow ls --status parked -o wide --node a@127.0.0.1
  banyan workflow ls --workflow order --prefix eu- --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flags().Changed("status") && !slices.Contains(ops.RunStatuses, filter.Status) {
				return usage("invalid --status %q: want one of %s", filter.Status, statuses)
			}
			if c.Flags().Changed("workflow") && filter.Workflow == "" { // an unset shell variable must not select all runs
				return usage("--workflow needs the name of a workflow")
			}
			if c.Flags().Changed("prefix") && filter.IDPrefix == "" {
				return usage("--prefix needs the start of an id")
			}
			forScript := f.name != "table" && f.name != "wide"
			if forScript && filter.Workflow == "" && filter.IDPrefix == "" && !c.Flags().Changed("children") {
				filter.Children = true // a script cannot open a parent to see them
			}
			if err := filter.Check(); err != nil {
				return coded{exitUsage, err}
			}
			return k.askRuns(c.Context(), &f, func(ctx context.Context, client ops.Workflows) error {
				list, err := client.Find(ctx, filter, "", cmp.Or(most, maxListedRuns), maxListedRuns)
				if err != nil {
					return err
				}
				defer printListNotes(c, list, filter)
				return printRuns(list.Runs, c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, time.Minute)
	f.flags(c)
	c.Flags().StringVar(&filter.Workflow, "workflow", "", "select only the runs of the workflow with this `name`")
	c.Flags().StringVar(&filter.Status, "status", "", "select only this status: "+statuses)
	offer(c, "status", ops.RunStatuses...)
	c.Flags().StringVar(&filter.IDPrefix, "prefix", "", "select only the runs whose id starts with this `text`")
	c.Flags().BoolVar(&filter.Children, "children", false, "list all child runs too")
	c.Flags().IntVarP(&most, "most", "n", 100, fmt.Sprint("maximum number of runs; 0 means ", maxListedRuns))
	return strict(c)
}

func printListNotes(c *cobra.Command, list ops.RunListing, filter ops.RunFilter) {
	if list.Unindexed {
		c.PrintErrln("banyan: children are listed too, until the stored runs are indexed")
	}
	if list.Next != "" {
		c.PrintErrln("banyan: there may be more runs: raise -n, or filter with --workflow, --status or --prefix")
	}
	if len(list.Runs) == 0 && !list.Unindexed && !filter.Children && (filter.Workflow != "" || filter.IDPrefix != "") {
		c.PrintErrln("banyan: no run matches: --prefix is the start of the id, without the workflow, and --children searches child runs too")
	}
}

const maxListedRuns = 100_000

func runGetCommand() *cobra.Command {
	var k connection
	var f format
	var values bool
	c := &cobra.Command{
		Use: "get WORKFLOW/ID", Short: "Show a run's steps, attempts and values",
		Args: cobra.MatchAll(cobra.ExactArgs(1), runNames), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Get shows a run, and its steps in the order in which they began. TOOK includes retries. DUE is the end of a wait,
or the next attempt. Steps that were retried are followed by their attempts. -o wide adds whole errors.

--values adds the input, the signals and the results as JSON, and is recorded in the audit trail. A value is cut off
after 64 KiB, or earlier if all together exceed 512 KiB.`,
		Example: "  banyan workflow get order/1042 --values --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			return k.askRuns(c.Context(), &f, func(ctx context.Context, client ops.Workflows) error {
				get := client.Get
				if values {
					get = client.GetWithValues
				}
				run, err := get(ctx, args[0])
				if err != nil {
					return fmt.Errorf("get %q: %w", args[0], err)
				}
				if !values && (f.name == "table" || f.name == "wide") {
					defer c.PrintErrln("banyan: add --values to see the input, the signals and the results")
				}
				return printRun(run, c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, jobTime)
	f.flags(c)
	c.Flags().BoolVar(&values, "values", false, "also show the input, the signals and the results")
	return strict(c)
}

func runSettleCommand() *cobra.Command {
	var k connection
	var f format
	var s ops.Settlement
	var notDone bool
	c := &cobra.Command{
		Use: "settle WORKFLOW/ID STEP {--done [--result JSON] | --not-done}", Short: "State whether a step in doubt has taken effect",
		Args: cobra.ExactArgs(2), ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Settle continues a run that cannot tell whether a step has taken effect. Ask the other system first.

With --done, the step returns the value of --result, or else a zero value. A step with an undo function needs
--result. With --not-done, it returns an error.

The undo of a step is named "STEP (undo)": --done skips it, and --not-done runs it.`,
		Example: `  banyan workflow settle order/1042 charge --done --result '"pay_81"' --node a@127.0.0.1
  banyan workflow settle order/1042 'charge (undo)' --done --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := runNames(c, args[:1]); err != nil {
				return coded{exitUsage, err}
			}
			s.Run, s.Step = args[0], args[1]
			switch hasResult := c.Flags().Changed("result"); {
			case s.Done == notDone:
				return usage("settle needs exactly one of --done and --not-done")
			case hasResult && notDone:
				return usage("--result needs --done")
			case hasResult && !json.Valid([]byte(s.Result)):
				return usage(`invalid --result %.50q: want JSON, such as '"text"', 42 or '{"ID": "p1"}'`, s.Result)
			}
			return k.askRuns(c.Context(), &f, func(ctx context.Context, client ops.Workflows) error {
				if err := client.Settle(ctx, s); err != nil {
					return fmt.Errorf("settle %q: %w", s.Run, err)
				}
				return printRunResults([]runResultJSON{{s.Run, "settled"}}, c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, time.Minute)
	f.flags(c)
	c.Flags().BoolVar(&s.Done, "done", false, "the step has taken effect")
	c.Flags().BoolVar(&notDone, "not-done", false, "no attempt at the step has taken effect")
	c.Flags().StringVar(&s.Result, "result", "", "what the step returns, as `JSON`")
	return strict(c)
}

// runRisks has the actions that need --confirm.
var runRisks = map[ops.RunAction]string{
	ops.AbandonRun: "does not undo the steps of a run",
	ops.DeleteRun:  "lets a repeated start run the workflow again",
}

// runActionCommand completes c. It continues after a run that is missing or has finished, as runs of a list may have.
func runActionCommand(do ops.RunAction, result string, c *cobra.Command) *cobra.Command {
	var k connection
	var f format
	c.Use, c.Example = string(do)+" WORKFLOW/ID...", "  banyan workflow "+string(do)+" order/1042 --node a@127.0.0.1"
	c.Args, c.ValidArgsFunction = cobra.MatchAll(cobra.MinimumNArgs(1), runNames), cobra.NoFileCompletions
	confirmed := true
	risk, risky := runRisks[do]
	if risky {
		c.Flags().BoolVar(&confirmed, "confirm", false, "accept that it "+risk)
		c.Example += " --confirm"
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if !confirmed {
			return usage(`%s %s: check with "banyan workflow get", then add --confirm`, do, risk)
		}
		return k.askRuns(c.Context(), &f, func(ctx context.Context, client ops.Workflows) error {
			var done []runResultJSON
			var errs []error
			for _, name := range args {
				err := client.Act(ctx, name, do)
				if err == nil {
					done = append(done, runResultJSON{name, result})
					continue
				}
				errs = append(errs, fmt.Errorf("%s %q: %w", do, name, err))
				if !errors.Is(err, ops.ErrNoRun) && !errors.Is(err, ops.ErrRunFinished) {
					break
				}
			}
			return errors.Join(append(errs, printRunResults(done, c.OutOrStdout(), f))...)
		})
	}
	k.flags(c, time.Minute)
	f.flags(c)
	return strict(c)
}
