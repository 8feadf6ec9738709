// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/launch"
)

// The default of --least: time for a person to watch and kill, and for the script to kill every node once.
const (
	leastForPeople = 25 * time.Second
	leastForSick   = 10 * time.Minute // for there is much to see
	leastForScript = 5 * time.Second  // for each node: one that was killed is back, with its part of the database, before the next one is
)

func demoCommand() *cobra.Command {
	o := launch.Options{Shards: 12}
	c := &cobra.Command{
		Use:   "demo",
		Short: "Run a three-node demo job that survives kill -9",
		Long: `Demo starts three nodes as local OS processes, connected over loopback by Erlang's distribution
protocol. They build a word index of a directory tree, by default the source of the Go toolchain.

Kill any node while the job runs: type its number and Enter, use the status page, or run kill -9
with the printed pid. Its work fails over, and it restarts after 2 s. To add a node, type + and
Enter, use the status page, or run "banyan demo add" in another terminal. The node joins
automatically and gets its share of the work within seconds.

At the end, a single goroutine computes the same index, and the two are compared byte for byte. The
workers are throttled so that the job lasts at least as long as --least; --least 0 runs at full
speed.

Exit codes: 0 the indexes are equal, 1 they differ or the run failed, 2 invalid usage.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := fillIn(c, &o); err != nil {
				return err
			}
			if err := o.Validate(); err != nil {
				return coded{exitUsage, err}
			}
			return launch.Run(c.Context(), o)
		},
	}
	f := c.Flags()
	f.StringVar(&o.Dir, "dir", "", "directory of text files to index (default: the Go toolchain's source)")
	f.IntVar(&o.Nodes, "nodes", 3, "number of nodes, 2 to 9")
	f.StringVar(&o.Script, "script", "", `"failover": kill each node in turn, and fail if the result is wrong`)
	f.Uint64Var(&o.Seed, "seed", 0, "random seed, to replay a script (default: random)")
	f.StringVar(&o.HTTP, "http", "127.0.0.1:0", `listen address of the status page; "" disables it`)
	f.IntVar(&o.Workers, "workers", 2, "workers per node")
	f.IntVar(&o.Readers, "readers", 2, "readers per node")
	f.IntVar(&o.Shards, "shards", 12, "number of index shards, distributed over the nodes")
	f.DurationVar(&o.Least, "least", leastForPeople, fmt.Sprintf("minimum duration of the job; with --script, %v per node", leastForScript))
	f.BoolVar(&o.Sick, "sick", false, `inject six faults to find on the status page or with "banyan alarms"; the job then takes ten minutes`)
	f.DurationVar(&o.Cure, "cure", 0, "with --sick: remove the faults after this time (default: never)")
	f.BoolVar(&o.Metrics, "metrics", false, "serve Prometheus metrics and health checks on each node")
	f.StringVar(&o.Index, "index", "", "write the index to this file")
	c.AddCommand(demoAddCommand())
	f.StringVar(&o.Logs, "logs", "", "keep the nodes' logs in this directory (default: only after a failure)")
	return strict(c)
}

func demoAddCommand() *cobra.Command {
	return strict(&cobra.Command{
		Use:   "add",
		Short: "Add a node to the running demo",
		Long:  "Add adds a node to the demo that the current user started most recently on this machine.",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			what, err := launch.Add(c.Context())
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(c.OutOrStdout(), what)
			return err
		},
	})
}

// fillIn sets what the flags leave open.
func fillIn(c *cobra.Command, o *launch.Options) error {
	o.Out = c.OutOrStdout()
	if o.Script != "" && !c.Flags().Changed("least") {
		o.Least = leastForScript * time.Duration(o.Nodes)
	}
	if o.Sick && !c.Flags().Changed("least") {
		o.Least = leastForSick
	}
	if !c.Flags().Changed("seed") {
		o.Seed = rand.Uint64()
	}
	o.Terminal = o.Out == os.Stdout && isTerminal(os.Stdout)
	if isTerminal(os.Stdin) {
		o.In = os.Stdin
	}
	if o.Dir == "" {
		dir, err := goSource(c.Context())
		if err != nil {
			return err
		}
		o.Dir = dir
	}
	return nil
}

// goSource finds the source tree of the Go toolchain.
func goSource(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	root := strings.TrimSpace(string(out))
	if err != nil || root == "" {
		return "", fmt.Errorf("Go toolchain not found (%v): choose a directory to index with --dir", err)
	}
	return filepath.Join(root, "src"), nil
}

// isTerminal tells terminals from files, pipes and the null device.
func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}

func demoNodeCommand() *cobra.Command {
	return &cobra.Command{
		Use: launch.NodeCommand, Hidden: true, Args: cobra.NoArgs, Short: "Run a demo node (internal)",
		RunE: func(c *cobra.Command, _ []string) error { return launch.NodeMain(c.Context()) },
	}
}
