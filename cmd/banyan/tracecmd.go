// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
)

func traceCommand() *cobra.Command {
	var k connection
	t := tracer{Trace: carry.Trace{ID: rand.Text()}}
	c := &cobra.Command{
		Use: "trace {KIND/KEY | NAME | PID}", Short: "Show the messages that one process handles", Args: cobra.ExactArgs(1),
		Long: `Trace prints each call, cast, post and reminder that a process handles, with its time in the mailbox, its time in
the handler, and its result. It asks all members of the cluster, so it follows an entity that sleeps or moves.

A trace always has a limit on its rate and its time. If this command is killed, the nodes end the trace within 3 seconds.
The output has the first 300 bytes of each message, which may be confidential.

Exit codes: 0 success, 1 failed, 2 invalid usage, 4 unreachable or timed out, 5 denied.`,
		Example: `  banyan trace cart/ann --node a@127.0.0.1
  banyan trace mailer --for 5m --rate 100 --json --node a@127.0.0.1`,
		RunE: func(c *cobra.Command, args []string) error {
			if t.Rate < 1 || t.Rate > carry.MaxRate || t.For <= 0 || t.For > carry.MaxTime || args[0] == "" {
				return usage("give a process, a --rate of 1 to %d, and a --for of up to %v", carry.MaxRate, carry.MaxTime)
			}
			t.Process, t.out, t.remarks = args[0], c.OutOrStdout(), c.ErrOrStderr()
			k.timeout += t.For
			return k.ask(c.Context(), &format{name: "table"}, nil, t.run)
		},
	}
	k.flags(c, 10*time.Second)
	c.Flags().IntVar(&t.Rate, "rate", 20, "maximum messages per second; the excess is only counted")
	c.Flags().DurationVar(&t.For, "for", time.Minute, "how long to trace")
	c.Flags().BoolVar(&t.asJSON, "json", false, "print one JSON object per line")
	return strict(c)
}

type tracer struct {
	carry.Trace
	asJSON       bool
	out, remarks io.Writer
	silent       map[banyan.Atom]bool // nodes whose failure has been reported
}

type traceEvent struct {
	At      time.Time `json:"at"`
	Node    string    `json:"node"`
	Kind    string    `json:"kind"`
	Message string    `json:"message"`
	Queued  float64   `json:"queued_seconds"`
	Took    float64   `json:"handler_seconds"`
	Error   string    `json:"error,omitempty"`
	Values  string    `json:"values,omitempty"`
}

const tracePollEvery = 200 * time.Millisecond

func (t *tracer) run(ctx context.Context, first banyan.Atom) error {
	if _, err := friend.Of[banyan.Node]().PollTrace(ctx, string(first), t.Trace); err != nil {
		return explain(first, err)
	}
	nodes, end := []banyan.Atom{first}, time.Now().Add(t.For)
	t.silent = map[banyan.Atom]bool{}
	for round := 0; !t.Stop; round++ {
		if round%10 == 0 {
			nodes = liveMembers(ctx, nodes)
		}
		if round > 0 {
			backoff.Sleep(ctx, tracePollEvery)
		}
		t.Stop = ctx.Err() != nil || time.Now().After(end)
		if err := t.poll(context.WithoutCancel(ctx), nodes); err != nil {
			return err
		}
		if round == 0 {
			fmt.Fprintf(t.remarks, "tracing %s on %d nodes for %v\n", t.Process, len(nodes), t.For)
		}
	}
	return nil
}

// liveMembers asks one of the known nodes. Without a cluster it returns those.
func liveMembers(ctx context.Context, known []banyan.Atom) (nodes []banyan.Atom) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	members, _ := clusterAt(reached(ctx, known)).Members(ctx)
	for _, m := range members {
		if !m.State.Over() {
			nodes = append(nodes, m.Name)
		}
	}
	if nodes == nil {
		return known
	}
	return nodes
}

func (t *tracer) poll(ctx context.Context, nodes []banyan.Atom) error {
	ctx, cancel := context.WithTimeout(ctx, carry.TraceLease/3)
	defer cancel()
	results, errs := make([]carry.Events, len(nodes)), make([]error, len(nodes))
	var polls sync.WaitGroup
	for i, node := range nodes {
		polls.Go(func() { results[i], errs[i] = friend.Of[banyan.Node]().PollTrace(ctx, string(node), t.Trace) })
	}
	polls.Wait()
	var events []traceEvent
	for i, node := range nodes {
		if errs[i] != nil && !t.silent[node] {
			fmt.Fprintf(t.remarks, "%s is not traced: %v\n", node, errs[i])
		}
		t.silent[node] = errs[i] != nil
		if results[i].Skipped > 0 {
			fmt.Fprintf(t.remarks, "%d messages over --rate on %s\n", results[i].Skipped, node)
		}
		for _, e := range results[i].List {
			events = append(events, traceEvent{e.At, string(node), e.Kind, e.Message, e.Queued.Seconds(), e.Took.Seconds(), e.Error, e.Values})
		}
	}
	coldsort.Stable(events, func(a, b traceEvent) int { return a.At.Compare(b.At) })
	for _, e := range events {
		if err := t.print(e); err != nil {
			return err
		}
	}
	return nil
}

func (t *tracer) print(e traceEvent) error {
	if t.asJSON {
		return json.NewEncoder(jsonOutput(t.out)).Encode(e)
	}
	result := "ok"
	if e.Error != "" {
		result = "error " + strconv.Quote(e.Error)
	}
	if e.Values != "" {
		result += "  " + strconv.Quote(e.Values)
	}
	_, err := fmt.Fprintf(t.out, "%s  %s  %s %q  queued %.3fms  took %.3fms  %s\n",
		e.At.Local().Format("15:04:05.000"), e.Node, e.Kind, e.Message, 1e3*e.Queued, 1e3*e.Took, result)
	return err
}
