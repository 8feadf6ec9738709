// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// listing is a command that prints one list which the nodes give. leftOut counts what is not in it.
func listing[T any](use, short, long string, ask func(context.Context, ops.View) (list rows[shown[T]], leftOut int, silent []ops.Failure, err error)) *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		Long: long + `

Exit codes: 0 success, 2 invalid usage, 4 unreachable or timed out, 5 denied, 6 some nodes did not respond.`,
		Example: "  banyan " + use + " --node a@127.0.0.1 -o wide",
		RunE: func(c *cobra.Command, _ []string) error {
			return k.look(c.Context(), &f, func(ctx context.Context, v ops.View) error {
				list, leftOut, silent, err := ask(ctx, v)
				if err != nil {
					return err
				}
				if err := list.print(c.OutOrStdout(), f); err != nil {
					return err
				}
				if leftOut > 0 {
					what := use
					if use == "groups" || use == "names" {
						what = "groups and names" // they are counted together
					}
					_, _ = fmt.Fprintf(c.ErrOrStderr(), "%d more %s not shown\n", leftOut, what) // the list itself is there
				}
				return partly(silent)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

func groupsCommand() *cobra.Command {
	return listing("groups", "List process groups",
		"Groups lists the process groups (package pg) that the node knows, and the nodes of their members.",
		func(ctx context.Context, v ops.View) (rows[shown[ops.Group]], int, []ops.Failure, error) {
			g, err := v.Groups(ctx, "")
			return show(g.Groups, 3, []string{"GROUP", "MEMBERS", "ON", "SCOPE"}, func(g ops.Group) string { return g.Name }, func(g ops.Group) []string {
				return []string{g.Name, fmt.Sprint(g.Members), onNodes(g.On), g.Scope}
			}), g.LeftOut, nil, err
		})
}

func namesCommand() *cobra.Command {
	return listing("names", "List global names",
		`Names lists the global names (package global) that the node knows, and their processes. For locally
registered names, use "banyan ps".`,
		func(ctx context.Context, v ops.View) (rows[shown[ops.GlobalName]], int, []ops.Failure, error) {
			g, err := v.Groups(ctx, "")
			return show(g.Names, 3, []string{"NAME", "NODE", "PID"}, func(n ops.GlobalName) string { return n.Name }, func(n ops.GlobalName) []string {
				return []string{n.Name, string(n.PID.Node), n.PID.String()}
			}), g.LeftOut, nil, err
		})
}

func poolsCommand() *cobra.Command {
	return listing("pools", "List worker pools",
		`Pools lists the worker pools (package route) of all nodes. RUN shows the running and the desired
number of workers.`,
		func(ctx context.Context, v ops.View) (rows[shown[ops.Pool]], int, []ops.Failure, error) {
			p, err := v.Pools(ctx, "")
			return show(p.Rows, 4, []string{"POOL", "RUN", "ON", "REASON", "RESTARTS", "PID"}, func(p ops.Pool) string { return p.Name }, func(p ops.Pool) []string {
				run := ""
				if p.Size >= 0 {
					run = fmt.Sprintf("%d of %d", p.Running(), p.Size)
				}
				return []string{p.Name, run, onNodes(p.On), p.Why, fmt.Sprint(p.Restarts), p.PID.String()}
			}), p.LeftOut, p.Silent, err
		})
}

func routersCommand() *cobra.Command {
	return listing("routers", "List routers and their message statistics",
		`Routers lists the routers (package route) of all nodes, busiest first. TARGETS counts the servers
that receive messages. FAILED counts messages that were not delivered or timed out, and RETRIED
those that were resent.`,
		func(ctx context.Context, v ops.View) (rows[shown[ops.Router]], int, []ops.Failure, error) {
			r, err := v.Routers(ctx, "")
			return show(r.Rows, 5, []string{"ROUTER", "NODE", "TARGETS", "SENT", "FAILED", "RETRIED", "HEDGED", "EJECTED", "AWAY", "POLICY", "KIND"},
				routerName, func(r ops.Router) []string {
					return []string{routerName(r), string(r.Node), onNodes(r.On), fmt.Sprint(r.Sent), fmt.Sprint(r.Lost()), fmt.Sprint(r.Retried), fmt.Sprint(r.Hedged),
						fmt.Sprint(r.Ejected), fmt.Sprint(r.Away), r.Policy, r.Kind}
				}), r.LeftOut, r.Silent, err
		})
}

func linksCommand() *cobra.Command {
	type link struct {
		Node banyan.Atom
		ops.Link
	}
	return listing("links", "List connections between nodes, with latency and throughput",
		`Links lists the connections between all nodes, once for each end. IN/S and OUT/S are bytes per
second. QUEUED is the number of bytes waiting to be written.`,
		func(ctx context.Context, v ops.View) (rows[shown[link]], int, []ops.Failure, error) {
			var list []link
			var silent []ops.Failure
			nodes, err := v.Nodes(ctx)
			for _, n := range nodes {
				if n.Missing() {
					silent = append(silent, ops.Failure{Node: n.Name, Why: n.Silent})
				}
				for _, l := range n.Links {
					list = append(list, link{n.Name, l})
				}
			}
			return show(list, 6, []string{"NODE", "TO", "ROUND TRIP", "IN/S", "OUT/S", "QUEUED", "UP FOR", "THROUGH"}, func(l link) string { return string(l.Node + " " + l.To) }, func(l link) []string {
				trip := ""
				if l.RoundTrip >= 0 {
					trip = fmt.Sprintf("%.1f ms", l.RoundTrip.Seconds()*1000)
				}
				return []string{string(l.Node), string(l.To), trip, bytesPerSecond(l.In()), bytesPerSecond(l.Out()), size(uint64(max(l.Queued, 0))), age(l.Began, time.Now()), string(l.Via)}
			}), 0, silent, err
		})
}

func bytesPerSecond(r float64) string {
	if r < 0 {
		return ""
	}
	return size(uint64(r))
}

// routerName is what a router is called: by its servers' type if by nothing else.
func routerName(r ops.Router) string {
	if r.Name == "" {
		return r.Kind
	}
	return r.Name
}

// onNodes says how many each node has.
func onNodes(list []ops.Share) string {
	var text []string
	for _, s := range list {
		text = append(text, fmt.Sprintf("%d on %s", s.N, s.Node))
	}
	return strings.Join(text, ", ")
}
