// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
)

func healthCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "health", Short: "Check whether the cluster is healthy", Args: cobra.NoArgs,
		Long: `Health prints the same verdict as the observer, and its reasons. The cluster is healthy if every node that
should be there answers, passes its readiness check, sees the others and has no alarm.

Exit codes: 0 healthy, 1 not healthy, 2 invalid usage, 4 the given node is unreachable or timed out, 5 denied.`,
		Example: "  banyan health --node a@127.0.0.1",
		RunE: func(c *cobra.Command, _ []string) error {
			return k.look(c.Context(), &f, func(ctx context.Context, v ops.View) error { return reportHealth(ctx, c, f, v) })
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

func reportHealth(ctx context.Context, c *cobra.Command, f format, v ops.View) error {
	health, err := v.Health(ctx)
	if err != nil {
		return err
	}
	verdict := health.Verdict()
	if f.name == "json" || f.name == "jsonl" {
		err = printJSON(c, f, verdict)
	} else {
		err = printVerdict(c.OutOrStdout(), f, verdict)
	}
	for _, n := range health.Nodes {
		if n.Silent == "" && !n.Watched {
			c.PrintErrf("banyan: no alarms come from %s: it does not run package sysmon\n", printable(string(n.Name)))
		}
	}
	if err == nil && verdict.Level != ops.Healthy {
		return errors.New("the cluster is " + string(verdict.Level))
	}
	return err
}

func printVerdict(out io.Writer, f format, v ops.Verdict) error {
	if f.name != "name" {
		if _, err := fmt.Fprintln(out, v.Summary); err != nil || len(v.Problems) == 0 {
			return err
		}
		_, _ = fmt.Fprintln(out) // the table reports an error
	}
	node := func(p ops.Problem) string { return string(p.Node) }
	return show(v.Problems, 3, []string{"PROBLEM", "NODE", "TEXT"}, node, func(p ops.Problem) []string {
		return []string{string(p.Kind), node(p), p.Text}
	}).print(out, f)
}
