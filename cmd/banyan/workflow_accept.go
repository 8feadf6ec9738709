// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
)

// acceptAdvice follows a restore of the cluster.
const acceptAdvice = `if the service has workflows, send the lost signals again, then run "banyan workflow accept-timeouts"`

func runAcceptCommand() *cobra.Command {
	var k connection
	var f format
	var confirmed bool
	c := &cobra.Command{
		Use: "accept-timeouts", Short: "Let all runs time out as usual after a restore", Args: cobra.NoArgs,
		Long: `A restore of the cluster loses the signals that were sent after the backup. A restored run that has a step to undo
is therefore parked instead of timing out. Send those signals again, and then run accept-timeouts.

From then on, the waits of all runs time out as usual. Runs that are already parked for that reason continue, and
CONTINUED counts them. No step gets new attempts, and a signal that waits in an outbox still beats the timeout.

It works while work is paused, and is safe to repeat or interrupt. It applies only to the last restore. It cannot be
reversed, and needs --confirm. The exit code is 1 if the cluster was not restored.`,
		Example: "  banyan workflow accept-timeouts --confirm --node a@127.0.0.1",
		RunE: func(c *cobra.Command, _ []string) error {
			if !confirmed {
				return usage("accept-timeouts lets runs undo their steps if the restore has lost their signals: " +
					"send those again, then add --confirm")
			}
			return k.askRuns(c.Context(), &f, func(ctx context.Context, client ops.Workflows) error {
				a, err := client.AcceptTimeouts(ctx)
				if a.Restored.IsZero() {
					return err
				}
				if err != nil { // keep the part that says what is stored
					err = explained{err}
				}
				return errors.Join(err, printAcceptance(a, c.OutOrStdout(), f))
			})
		},
	}
	k.flags(c, longTime)
	f.flags(c)
	c.Flags().BoolVar(&confirmed, "confirm", false, "accept that runs whose signals were lost undo their steps")
	return strict(c)
}

func printAcceptance(a ops.Acceptance, out io.Writer, f format) error {
	restored := func(a ops.Acceptance) string { return a.Restored.Format(time.RFC3339) }
	return rows[ops.Acceptance]{
		list:   []ops.Acceptance{a},
		name:   restored,
		head:   []string{"RESTORED", "CONTINUED"},
		narrow: 2,
		cols:   func(a ops.Acceptance) []string { return []string{restored(a), strconv.Itoa(a.Continued)} },
	}.print(out, f)
}
