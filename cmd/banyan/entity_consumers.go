// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
)

func entityConsumersCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "consumers", Short: "List the consumers of logs with their lag", Args: cobra.NoArgs,
		Long: `Consumers lists the consumers of all logs. It connects to every node. LAG is the age of the oldest entry that a
consumer has not processed, on the NODE where it is highest. HELD is the number of keys that wait behind an entry that
has failed. ERROR is set if there are any, or if the last batch failed on any node. -o wide and -o json show the whole
error.

A consumer is paused and resumed as the job type consumer/NAME. An entry that keeps failing is a dead letter of that
type: "banyan dead retry" tries it again, and "banyan dead discard" skips it.`,
		Example: "  banyan entity consumers --node a@127.0.0.1",
		RunE: func(c *cobra.Command, _ []string) error {
			return k.askJobs(c.Context(), &f, func(ctx context.Context, nodes ops.Places) error {
				list, silent := nodes.Consumers(ctx)
				return printPartial(nodes, silent, func() error { return consumerTable(list, f).print(c.OutOrStdout(), f) })
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

func consumerTable(list []ops.Consumer, f format) rows[shown[ops.Consumer]] {
	head := []string{"KIND", "LOG", "CONSUMER", "LAG", "NODE", "HELD", "PAUSED", "ERROR"}
	return show(list, len(head), head, func(c ops.Consumer) string { return c.Name }, func(c ops.Consumer) []string {
		lag := c.Lag.Round(time.Second)
		return []string{c.Kind, c.Log, c.Name, lag.String(), string(c.Node), strconv.Itoa(c.Held), yes(c.Paused), errorColumn(c.Error, f)}
	})
}
