// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
)

func alarmsCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "alarms", Short: "List active alarms", Args: cobra.NoArgs,
		Long: `Alarms lists the active alarms of all nodes that run package sysmon. If there are none, it prints
only the header. With -o wide, it also prints what to do.

Exit codes: 0 success, even if there are alarms, 4 unreachable or timed out, 5 denied, 6 some nodes
did not respond.`,
		RunE: func(c *cobra.Command, _ []string) error {
			return k.look(c.Context(), &f, func(ctx context.Context, v ops.View) error {
				e, err := v.Events(ctx, "", 0)
				if err != nil {
					return err
				}
				if err := alarmTable(e.Alarms, time.Now()).print(c.OutOrStdout(), f); err != nil {
					return err
				}
				return partly(unwatched(e))
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

// unwatched are the nodes that say nothing: they do not answer, or have no monitor.
func unwatched(e ops.Events) []ops.Failure {
	list := e.Silent
	for _, n := range e.Unwatched {
		list = append(list, ops.Failure{Node: n, Why: "the node does not run package sysmon"})
	}
	return list
}

func alarmTable(list []sysmon.Alarm, now time.Time) rows[shown[sysmon.Alarm]] {
	return show(list, 5, []string{"ALARM", "NODE", "ON", "FOR", "TEXT", "ADVICE", "PID"}, func(a sysmon.Alarm) string { return string(a.Kind) + " " + a.On },
		func(a sysmon.Alarm) []string {
			pid := ""
			if !a.PID.IsZero() {
				pid = a.PID.String()
			}
			return []string{string(a.Kind), string(a.Node), a.On, age(a.Since, now), a.Text, a.Advice, pid}
		})
}

func eventsCommand() *cobra.Command {
	var k connection
	var f format
	var most int
	var follow bool
	c := &cobra.Command{
		Use: "events [NODE]", Short: "List recent alarms, crashes, connection changes and operator actions", Args: cobra.MaximumNArgs(1),
		Example: "  banyan events --node a@127.0.0.1 -f",
		RunE: func(c *cobra.Command, args []string) error {
			on := banyan.Atom("")
			if len(args) > 0 {
				var err error
				on, err = fullName(args[0])
				if err != nil {
					return err
				}
			}
			if follow {
				k.timeout = forever
			}
			return k.look(c.Context(), &f, func(ctx context.Context, v ops.View) error { return printEvents(ctx, c, v, on, most, follow, f) })
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	c.Flags().IntVarP(&most, "most", "n", 50, "maximum number of events, up to 500")
	c.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until interrupted")
	return strict(c)
}

// forever is longer than anybody looks.
const forever = 365 * 24 * time.Hour

func printEvents(ctx context.Context, c *cobra.Command, v ops.View, on banyan.Atom, most int, follow bool, f format) error {
	return feed[sysmon.Event]{
		ask: func(ctx context.Context, most int) ([]sysmon.Event, []ops.Failure, error) {
			var e ops.Events
			err := about(ctx, v, on, func() (err error) { e, err = v.Events(ctx, on, most); return err })
			slices.Reverse(e.Rows) // the newest last, as in a log
			return e.Rows, unwatched(e), err
		},
		when: func(x sysmon.Event) (banyan.Atom, time.Time) { return x.Node, x.At },
		print: func(list []sysmon.Event, first bool) error {
			r := show(list, 4, []string{"TIME", "NODE", "EVENT", "TEXT", "ON"}, func(x sysmon.Event) string { return x.Text },
				func(x sysmon.Event) []string {
					return []string{x.At.Local().Format("15:04:05"), string(x.Node), string(x.What), x.Text, x.On}
				})
			r.bare = !first
			return r.print(c.OutOrStdout(), f)
		},
	}.run(ctx, c.ErrOrStderr(), most, follow)
}
