// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/banyan-go/banyan/internal/plaintext"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func psCommand() *cobra.Command {
	var k connection
	var f format
	var on, sort string
	q := ops.ProcessQuery{}
	c := &cobra.Command{
		Use: "ps [TEXT]", Short: "List processes", Args: cobra.MaximumNArgs(1),
		Long: `Ps lists the processes of all nodes whose name, type, pid or status contains TEXT. Without TEXT, it
lists all except Banyan's system processes.

Exit codes: 0 success, 2 invalid usage, 3 no such node, 4 unreachable or timed out, 5 denied, 6 some
nodes did not respond.`,
		Example: "  banyan ps --node a@127.0.0.1 --sort restarts\n  banyan ps cart --on b@127.0.0.1 -n 20",
		RunE: func(c *cobra.Command, args []string) error {
			q.Node, q.Sort = banyan.Atom(on), ops.Order(sort)
			if len(args) > 0 {
				q.Filter = args[0]
			}
			if !slices.Contains(ops.Orders, q.Sort) {
				return usage("invalid --sort %s: want one of %s", sort, orderNames())
			}
			if q.Window < 0 || q.Window > ops.MaxWindow {
				return usage("invalid --window %s: want at most %s", q.Window, ops.MaxWindow)
			}
			k.timeout += q.Window
			return k.look(c.Context(), &f, func(ctx context.Context, v ops.View) error {
				list, err := processes(ctx, v, q)
				if err != nil {
					return err
				}
				if err := processTable(list.Rows, time.Now()).print(c.OutOrStdout(), f); err != nil {
					return err
				}
				if more := list.Matching - len(list.Rows); more > 0 && (f.name == "table" || f.name == "wide") {
					_, _ = fmt.Fprintf(c.ErrOrStderr(), "and %d more (raise -n to list them)\n", more) // a remark
				}
				return partly(list.Silent)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	c.Flags().StringVar(&on, "on", "", "show only the processes of this node")
	c.Flags().StringVar(&sort, "sort", string(ops.ByQueue), "sort order: "+orderNames())
	c.Flags().IntVarP(&q.Most, "most", "n", 50, "maximum number of processes, up to 1000")
	c.Flags().DurationVar(&q.Window, "window", 0, "measure rates, growth and restarts over this interval, up to 1m")
	c.Flags().BoolVar(&q.System, "system", false, "include Banyan's system processes")
	_ = c.RegisterFlagCompletionFunc("on", k.completeOn)
	offer(c, "sort", strings.Split(orderNames(), ", ")...)
	return strict(c)
}

// processes lists those of all nodes, or of the one that the query names.
func processes(ctx context.Context, v ops.View, q ops.ProcessQuery) (list ops.Processes, err error) {
	if err := takesPart(ctx, v, q.Node); err != nil {
		return list, err
	}
	err = about(ctx, v, q.Node, func() (err error) { list, err = v.Processes(ctx, q); return err })
	return list, err
}

// takesPart checks the node of --on, if there is one, before anybody tries to reach it.
func takesPart(ctx context.Context, v ops.View, on banyan.Atom) error {
	if on == "" {
		return nil
	}
	names, err := v.Names(ctx)
	if err == nil && !slices.Contains(names, on) {
		return noSuchNode(on)
	}
	return err
}

func orderNames() string {
	var names []string
	for _, o := range ops.Orders {
		names = append(names, string(o))
	}
	return strings.Join(names, ", ")
}

func processTable(list []ops.Process, now time.Time) rows[shown[ops.Process]] {
	return show(list, 9, []string{"NAME", "NODE", "TYPE", "STATUS", "QUEUE", "IN/S", "OUT/S", "RESTARTS", "PID", "AGE", "BYTES", "HANDLED", "GROWN"},
		func(p ops.Process) string { return p.PID.String() },
		func(p ops.Process) []string {
			return []string{p.Name, string(p.PID.Node), p.Kind, p.Status, known(p.Queue), perSecond(p.In), perSecond(p.Out), known(p.Restarts), p.PID.String(), age(p.Started, now),
				known(p.Bytes), known(p.Handled), known(p.Grown)}
		})
}

func procCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "proc", Short: "Inspect, stop, suspend or resume a process", Args: cobra.NoArgs,
		Long: `Proc inspects or controls one process. Identify it by its pid, as "banyan ps" prints it, by its
registered name, or by its path under its supervisor. If several nodes have a process with that
name, select the node with --on.

Exit codes: 0 success, 1 failed, 2 invalid usage, 3 no such process, 4 unreachable or timed out, 5
denied, 6 not found, but some nodes did not respond.`,
		RunE: func(*cobra.Command, []string) error {
			return usage("proc needs a subcommand: info, state, stack, exit, kill, suspend or resume")
		},
	}
	c.AddCommand(procInfoCommand(), procTextCommand("state", "Print the state of a server", ops.WithState), procTextCommand("stack", "Print the stack trace of a process", ops.WithStack),
		procActCommand(ops.Exit, "Stop a process gracefully", "stopping"), procActCommand(ops.Kill, "Kill a process immediately, without cleanup", "killed"),
		procActCommand(ops.Suspend, "Suspend a server until it is resumed", "suspended"), procActCommand(ops.Resume, "Resume a suspended server", "resumed"))
	return strict(c)
}

// process finds the one that is meant.
func process(ctx context.Context, v ops.View, who, on string) (banyan.PID, error) {
	if who == "" { // as of a shell's variable that is not set: it would match a process without a name
		return banyan.PID{}, usage("empty process name: want a name or a pid")
	}
	pid, noPID := ops.ParsePID(who)
	if noPID == nil {
		return pid, nil
	}
	name := who
	if raw, err := strconv.Unquote(who); err == nil && printable(raw) == who { // as ps prints it
		name = raw
	}
	list, err := processes(ops.AtOnce(ctx), v, ops.ProcessQuery{Filter: name, Node: banyan.Atom(on), System: true, Sort: ops.ByName, Most: 1000})
	if err != nil {
		return banyan.PID{}, err
	}
	found := slices.DeleteFunc(list.Rows, func(p ops.Process) bool { return p.Name != name })
	switch len(found) {
	case 0:
		if strings.HasPrefix(who, "<") {
			return banyan.PID{}, coded{exitUsage, noPID}
		}
		if err := partly(list.Silent); err != nil {
			return banyan.PID{}, coded{exitPartial, fmt.Errorf("%s was not found, but %v", who, err)}
		}
		return banyan.PID{}, coded{exitNotFound, fmt.Errorf(`no process named %s ("banyan ps" lists the processes)`, who)}
	case 1:
		return found[0].PID, nil
	}
	var where []string
	for _, p := range found[:min(5, len(found))] {
		where = append(where, p.PID.String())
	}
	return banyan.PID{}, usage("%d processes are named %s: select one with --on NODE or by its pid: %s", len(found), who, strings.Join(where, ", "))
}

// lookTries is how often a name is looked up for a look at a process: one that crashes again and again may have ended
// by the time it is asked. What changes a process is tried once.
const lookTries = 4

// withProcess is a command about one. If the process of a name has ended, the name is looked up again.
func withProcess(use, short string, f *format, tries int, do func(context.Context, *cobra.Command, ops.View, banyan.PID) error) *cobra.Command {
	k := &connection{}
	on := ""
	c := &cobra.Command{
		Use: use + " PROCESS", Short: short, Args: cobra.ExactArgs(1), ValidArgsFunction: k.completeProcesses,
		RunE: func(c *cobra.Command, args []string) error {
			return k.look(c.Context(), f, func(ctx context.Context, v ops.View) error {
				var last banyan.PID
				var ended error
				for range tries {
					pid, err := process(ctx, v, args[0], on)
					if err != nil || pid == last {
						return cmp.Or(ended, err)
					}
					err = about(ctx, v, pid.Node, func() error { return do(ctx, c, v, pid) })
					if !errors.Is(err, ops.ErrNoProcess) {
						return err
					}
					last, ended = pid, err
				}
				return ended
			})
		},
	}
	k.flags(c, answerTime)
	c.Flags().StringVar(&on, "on", "", "node of the process, if the name exists on several nodes")
	_ = c.RegisterFlagCompletionFunc("on", k.completeOn)
	if f != nil {
		f.flags(c)
	}
	return strict(c)
}

func procInfoCommand() *cobra.Command {
	var f format
	return withProcess("info", "Show details of a process", &f, lookTries, func(ctx context.Context, c *cobra.Command, v ops.View, pid banyan.PID) error {
		d, err := v.Process(ctx, pid, 0)
		if err != nil {
			return err
		}
		switch f.name {
		case "json", "jsonl":
			return printJSON(c, f, d)
		case "name":
			_, err := fmt.Fprintln(c.OutOrStdout(), d.PID)
			return err
		}
		return printFacts(c.OutOrStdout(), detailLines(d, time.Now()))
	})
}

// printFacts prints what, and how it is.
func printFacts(w io.Writer, lines [][2]string) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, l := range lines {
		if l[1] == "" {
			l[1] = "-"
		}
		_, _ = fmt.Fprintf(t, "%s\t%s\n", l[0], printable(l[1])) // Flush tells
	}
	return t.Flush()
}

func detailLines(d ops.Detail, now time.Time) [][2]string {
	join := func(pids ...banyan.PID) string {
		var s []string
		for _, p := range pids {
			if !p.IsZero() {
				s = append(s, strings.TrimSpace(d.Called(p)+" "+p.String()))
			}
		}
		return strings.Join(s, ", ")
	}
	list := [][2]string{{"pid", d.PID.String()}, {"name", d.Name}, {"type", d.Kind}, {"status", d.Status}, {"messages waiting", known(d.Queue)},
		{"received", fmt.Sprintf("%d, %s per second", d.Received, perSecond(max(d.In, 0)))}, {"handled", known(d.Handled)}, {"restarts", known(d.Restarts)},
		{"age", age(d.Started, now)}, {"parent", join(d.Parent)}, {"linked with", join(d.Links...)}, {"monitored by", join(d.WatchedBy...)}, {"pending calls", known(int64(d.Owed))}}
	if d.State != "" {
		list = append(list, [2]string{"state", d.State})
	}
	for _, w := range d.Watches[:min(5, len(d.Watches))] {
		whom := join(w.PID)
		if w.Name != "" {
			whom = fmt.Sprintf("%s on %s", w.Name, w.Node)
		}
		list = append(list, [2]string{"monitors", whom})
	}
	for _, t := range d.Timers[:min(5, len(d.Timers))] {
		list = append(list, [2]string{"timer", fmt.Sprintf("%s in %s", t.Message, t.In.Round(time.Millisecond))})
	}
	for _, q := range d.Mailbox[:min(5, len(d.Mailbox))] {
		list = append(list, [2]string{"queued", q.Type})
	}
	for _, x := range d.Crashes {
		list = append(list, [2]string{"earlier crash", age(x.At, now) + " ago: " + x.Reason})
	}
	return list
}

func procTextCommand(use, short string, aspect ops.Aspect) *cobra.Command {
	return withProcess(use, short, nil, lookTries, func(ctx context.Context, c *cobra.Command, v ops.View, pid banyan.PID) error {
		d, err := v.Process(ctx, pid, aspect)
		if err != nil {
			return err
		}
		text := d.State
		switch {
		case aspect == ops.WithStack && d.Stack == "" && d.Status != "idle":
			return fmt.Errorf("%s is %s, but its stack was not found: it was between two messages, or the node has too many goroutines", pid, d.Status)
		case aspect == ops.WithStack && d.Stack == "":
			return fmt.Errorf("%s is %s: it has no stack while it waits for messages", pid, d.Status)
		case aspect == ops.WithStack:
			text = d.Stack
		case d.NoState != "":
			return fmt.Errorf("%s: %s", pid, d.NoState)
		}
		_, err = fmt.Fprintln(c.OutOrStdout(), plaintext.Of(text))
		return err
	})
}

func procActCommand(do ops.Action, short, did string) *cobra.Command {
	return withProcess(string(do), short, nil, 1, func(ctx context.Context, c *cobra.Command, v ops.View, pid banyan.PID) error {
		if err := v.Act(ctx, pid, do, signed(c.CommandPath())); err != nil {
			return err
		}
		_, err := fmt.Fprintf(c.OutOrStdout(), "%s %s\n", pid, did)
		return err
	})
}

// signed says who does something by a command, for the node's log.
func signed(command string) string {
	if u, err := user.Current(); err == nil {
		return u.Username + ", by " + command
	}
	return command
}
