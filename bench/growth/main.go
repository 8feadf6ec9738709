// SPDX-License-Identifier: Apache-2.0

//go:build linux

// Growth measures three nodes with ten kinds of entities.
//
//	go run -C bench ./growth shards    # the CPU time of 256 shards for each kind, compared with 4
//	go run -C bench ./growth outage    # the recovery after an outage of PostgreSQL
//	go run -C bench ./growth backlog   # 5 GB of paused jobs in cgroups of 512 MiB; needs root
//
// bench/README.md describes the method.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/test/harness"
)

const (
	nodes = 3
	kinds = 10
	// nodeCommand makes the program a node.
	nodeCommand = "node"
)

var (
	rounds  = flag.Int("rounds", 3, "number of measurements of each case")
	window  = flag.Duration("window", 20*time.Second, "time over which idle nodes are measured")
	jobs    = flag.Int("jobs", 320_000, "size of the backlog, in jobs of 16 KiB")
	memory  = flag.Int("memory", 512, "memory of each node with a backlog, in MiB")
	program = flag.String("program", "", "another build of this program to run as the nodes")
)

func main() {
	flag.Parse()
	if flag.Arg(0) == nodeCommand {
		os.Args = flag.Args()
		runNode()
		return
	}
	measure := map[string]func(context.Context) error{"shards": compareShards, "outage": outage, "backlog": backlog}[flag.Arg(0)]
	if measure == nil || *rounds < 1 {
		fmt.Fprintln(os.Stderr, "usage: growth [FLAGS] shards|outage|backlog")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := measure(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "growth:", err)
		os.Exit(1)
	}
}

// cluster is three nodes, each in a process of its own.
type cluster struct {
	*harness.Cluster
	group   *harness.Group
	command harness.Command
}

// withCluster calls f with nodes that have not been started.
func withCluster(env []string, f func(cluster) error) error {
	g, err := harness.NewGroup("growth")
	if err != nil {
		return err
	}
	defer g.Close()
	command := harness.Self(nodeCommand).WithEnv(env...)
	command.Args[0] = cmp.Or(*program, command.Args[0])
	c, err := g.NewCluster(command, nodes, rand.Text())
	if err != nil {
		return err
	}
	if err := f(cluster{c, g, command}); err != nil {
		return fmt.Errorf("%w\n%s", err, g.Logs(15))
	}
	return nil
}

// ask returns the number with which a node answers.
func ask(ctx context.Context, n *harness.Node, path string) (int, error) {
	body, err := harness.Request(ctx, http.DefaultClient, http.MethodPost, n.URL(path))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(body))
}

// sum asks the nodes that are running.
func (c cluster) sum(ctx context.Context, path string) (total int, _ error) {
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		part, err := ask(ctx, n, path)
		if err != nil {
			return 0, err
		}
		total += part
	}
	return total, nil
}

// await polls a sum slowly, so that the polls cost the nodes little.
func (c cluster) await(ctx context.Context, path string, want int) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	for {
		got, err := c.sum(ctx, path)
		if err == nil && got == want {
			return nil
		}
		if crash := c.group.Crashed(); crash != nil {
			return crash
		}
		if !backoff.Sleep(ctx, 500*time.Millisecond) {
			return errors.Join(fmt.Errorf("%s is %d, want %d", path, got, want), err, ctx.Err())
		}
	}
}

func median(list []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(list))[len(list)/2]
}
