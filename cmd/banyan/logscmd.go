// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func logsCommand() *cobra.Command {
	var k connection
	var f format
	var most int
	var follow bool
	level := "info"
	c := &cobra.Command{
		Use: "logs [NODE]", Short: "Print recent log records", Args: cobra.MaximumNArgs(1),
		Long: `Logs prints the recent log records of one node or of all nodes. A node keeps records only if its
logger was created with sysmon.KeepLog.`,
		Example: "  banyan logs --node a@127.0.0.1 -f --level warn",
		RunE: func(c *cobra.Command, args []string) error {
			on := banyan.Atom("")
			if len(args) > 0 {
				var err error
				on, err = fullName(args[0])
				if err != nil {
					return err
				}
			}
			var from slog.Level
			if err := from.UnmarshalText([]byte(level)); err != nil {
				return usage("invalid --level %s: want debug, info, warn or error", level)
			}
			if follow {
				k.timeout = forever
			}
			return k.look(c.Context(), &f, func(ctx context.Context, v ops.View) error {
				return logFeed(c, f, v, on, from).run(ctx, c.ErrOrStderr(), most, follow)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	c.Flags().IntVarP(&most, "most", "n", 100, "maximum number of records, up to 1000")
	c.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new records until interrupted")
	c.Flags().StringVar(&level, "level", level, "minimum level: debug, info, warn or error")
	offer(c, "level", "debug", "info", "warn", "error")
	return strict(c)
}

func logFeed(c *cobra.Command, f format, v ops.View, on banyan.Atom, from slog.Level) feed[ops.LogRecord] {
	return feed[ops.LogRecord]{
		ask: func(ctx context.Context, most int) ([]ops.LogRecord, []ops.Failure, error) {
			var l ops.Logs
			err := about(ctx, v, on, func() (err error) { l, err = v.Logs(ctx, on, from, most); return err })
			return l.Rows, l.Silent, err
		},
		when: func(r ops.LogRecord) (banyan.Atom, time.Time) { return r.Node, r.At },
		print: func(list []ops.LogRecord, first bool) error {
			r := show(list, 4, []string{"TIME", "NODE", "LEVEL", "TEXT"}, func(r ops.LogRecord) string { return r.Text },
				func(r ops.LogRecord) []string {
					return []string{r.At.Local().Format("15:04:05.000"), string(r.Node), r.Level, r.Text}
				})
			r.bare = !first
			return r.print(c.OutOrStdout(), f)
		},
	}
}
