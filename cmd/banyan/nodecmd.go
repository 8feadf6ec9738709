// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/protocol"
)

func clusterAt(node banyan.Atom) ops.Cluster[cluster.Member] {
	return ops.ClusterAt[cluster.Member](node)
}

// answerTime is how long a node may take to answer, as a default; drainTime to drain.
const (
	answerTime = 10 * time.Second
	drainTime  = time.Minute
)

// nodeCommand is what is about nodes.
func nodeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "node",
		Short: "Inspect and manage the nodes of a cluster",
		Long: `Node inspects and manages the nodes of a cluster. The commands connect to a running node without
joining the cluster, and need the cluster's cookie.

Exit codes: 0 success, 1 failed, 2 invalid usage, 3 not found, 4 unreachable or timed out, 5 denied,
6 partial success.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return usage("node needs a subcommand: ls, info, safe, drain, undrain, decommission or forget")
		},
	}
	c.AddCommand(lsCommand(), infoCommand(), safeCommand(), drainCommand(), undrainCommand(), decommissionCommand(), forgetCommand())
	return strict(c)
}

func lsCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the cluster members, as one node sees them", Args: cobra.NoArgs,
		Example: "  banyan node ls --node a@127.0.0.1 -o wide",
		RunE: func(c *cobra.Command, _ []string) error {
			return k.ask(c.Context(), &f, nil, func(ctx context.Context, node banyan.Atom) error {
				members, err := clusterAt(node).Members(ctx)
				if err != nil {
					return explain(node, err)
				}
				troubles, err := ops.DBAt(node).Troubles(ctx, true)
				if err != nil {
					troubles = nil // it has no database
				}
				return withTroubles(memberTable(members, time.Now()), troubles).print(c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

// infoJSON is what is printed of one node. Its fields are a contract.
type infoJSON struct {
	memberJSON
	Cluster      string    `json:"cluster"`
	Began        time.Time `json:"began"`
	OSPID        int       `json:"os_pid"`
	Program      string    `json:"program"`
	Go           string    `json:"go"`
	System       string    `json:"system"`
	MaxProcesses int       `json:"max_processes"`
	Links        []string  `json:"links"`
}

func infoCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "info [NODE]", Short: "Show details of a node", Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return k.ask(c.Context(), &f, args, func(ctx context.Context, node banyan.Atom) error {
				i, err := clusterAt(node).Info(ctx)
				if err != nil {
					return explain(node, err)
				}
				return infoTable(i).print(c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

// ask does something with the node that args name, or else with the one that is asked, once it is known that the answer can be printed.
func (k *connection) ask(ctx context.Context, f *format, args []string, do func(context.Context, banyan.Atom) error) error {
	if err := f.check(); err != nil {
		return err
	}
	nodes, err := k.target(args)
	if err != nil {
		return err
	}
	return k.with(ctx, func(ctx context.Context) error {
		node := reached(ctx, nodes)
		return blameServer(ctx, node, do(ctx, node))
	})
}

// target is the node that is named by an argument, or else those that are asked.
func (k *connection) target(args []string) ([]banyan.Atom, error) {
	if len(args) == 0 {
		return k.asked()
	}
	node, err := fullName(args[0])
	return []banyan.Atom{node}, err
}

func drainCommand() *cobra.Command {
	var k connection
	var leave, dry bool
	c := &cobra.Command{
		Use: "drain NODE", Short: "Take a node out of service gracefully", Args: cobra.ExactArgs(1),
		Long: `Drain makes a node stop accepting new work, and waits until its current work has finished. Its
processes leave their groups. The node stays in the cluster until it is stopped, and "banyan node
undrain" returns it to service. With --leave, it leaves the cluster after draining.`,
		RunE: func(c *cobra.Command, args []string) error {
			return k.change(c, args[0], dry, "would drain", "drained", func(ctx context.Context, node banyan.Atom) error {
				r := clusterAt(node)
				if leave {
					return r.Drain(ctx)
				}
				return r.Quiesce(ctx)
			})
		},
	}
	k.flags(c, drainTime)
	c.Flags().BoolVar(&leave, "leave", false, "leave the cluster after draining")
	c.Flags().BoolVar(&dry, "dry-run", false, "only check that the node is reachable")
	return strict(c)
}

func undrainCommand() *cobra.Command {
	var k connection
	c := &cobra.Command{
		Use: "undrain NODE", Short: "Return a drained node to service", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return k.change(c, args[0], false, "", "in service", func(ctx context.Context, node banyan.Atom) error {
				return clusterAt(node).Undrain(ctx)
			})
		},
	}
	k.flags(c, answerTime)
	return strict(c)
}

// change does something to a node and says so.
func (k *connection) change(c *cobra.Command, name string, dry bool, would, did string, do func(context.Context, banyan.Atom) error) error {
	node, err := fullName(name)
	if err != nil {
		return err
	}
	return k.with(c.Context(), func(ctx context.Context) error {
		said := did
		if dry {
			said = would
			_, err = clusterAt(node).Info(ctx)
		} else {
			err = blameServer(ctx, node, do(ctx, node))
		}
		if err != nil {
			return explain(node, err)
		}
		_, err := fmt.Fprintf(c.OutOrStdout(), "%s %s\n", said, node)
		return err
	})
}

func forgetCommand() *cobra.Command {
	var k connection
	var dry bool
	c := &cobra.Command{
		Use: "forget NODE", Short: "Declare an unreachable node permanently down", Args: cobra.ExactArgs(1),
		Long: `Forget declares a node down on all nodes, so that they stop waiting for it and reconnecting to it.
The node must be unreachable from the node given by --node. If it is in fact still running, it stays
down until it is restarted.`,
		RunE: func(c *cobra.Command, args []string) error {
			gone, err := fullName(args[0])
			if err != nil {
				return err
			}
			nodes, err := k.asked()
			if err != nil {
				return err
			}
			return k.with(c.Context(), func(ctx context.Context) error {
				node, said := witnessOf(ctx, reached(ctx, nodes), gone), "forgotten"
				if dry {
					said = "would forget"
					err = mayForget(ctx, node, gone)
				} else {
					err = clusterAt(node).Forget(ctx, gone)
				}
				if err != nil {
					return explain(node, err)
				}
				_, err := fmt.Fprintf(c.OutOrStdout(), "%s %s\n", said, gone)
				return err
			})
		},
	}
	k.flags(c, answerTime)
	c.Flags().BoolVar(&dry, "dry-run", false, "only check whether the node can be forgotten")
	return strict(c)
}

// witnessOf returns the node that is to forget a member: via, unless it has restarted since and others know more.
func witnessOf(ctx context.Context, via, gone banyan.Atom) banyan.Atom {
	members, err := clusterAt(via).Members(ctx)
	if err != nil || slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Name == gone }) {
		return via
	}
	witness := via
	nodes, _ := ops.Through(via).Nodes(ctx) // Forget reports a failure
	for _, n := range nodes {
		if slices.ContainsFunc(n.Sees, func(b ops.Belief) bool { return b.Node == gone }) {
			return n.Name
		}
		if slices.Contains(n.Remembers, gone) {
			witness = n.Name
		}
	}
	return witness
}

// mayForget says what Forget would.
func mayForget(ctx context.Context, via, gone banyan.Atom) error {
	members, err := clusterAt(via).Members(ctx)
	if err != nil {
		return err
	}
	for _, m := range members {
		switch {
		case m.Name != gone:
		case !m.State.Over() && m.Reach != cluster.Unreachable:
			return fmt.Errorf("forget %s: %w", gone, cluster.ErrReachable)
		default:
			return nil
		}
	}
	if n, _ := ops.Through(via).Node(ctx, via); slices.Contains(n.Remembers, gone) {
		return nil
	}
	return fmt.Errorf("forget %s: %w", gone, cluster.ErrUnknown)
}

// explained is an error that says already which node fails, and what to do about it.
type explained struct{ error }

// Unwrap is the error.
func (e explained) Unwrap() error { return e.error }

// explain adds to an error what to do about it.
func explain(node banyan.Atom, err error) error {
	code := exitCode(err)
	say := func(format string) error { return coded{code, explained{fmt.Errorf(format, node, cause(err))}} }
	var tooOld *protocol.TooOldError
	switch {
	case errors.As(err, new(explained)):
		return err
	case errors.As(err, &tooOld):
		return coded{code, explained{fmt.Errorf("cannot connect: %w (until then, use the banyan command of that build)", tooOld)}}
	case errors.Is(err, banyan.ErrNotUnderstood):
		return say("%s, or a node that it has asked, runs another version: %w (finish the update, or use the banyan command of that build)")
	case errors.Is(err, db.ErrNoQuorum): // the node has answered
		return say(`node %s: %w (see "banyan db status")`)
	case code == exitUnreachable && (errors.Is(err, banyan.ErrTimeout) || errors.Is(err, context.DeadlineExceeded)):
		return say("request to %s timed out: %w (increase --timeout)")
	case code == exitUnreachable:
		return say("%s is unreachable: %w (check that it is running; set --port if it has a fixed port, otherwise check --epmd-port)")
	case code == exitDenied && !errors.Is(err, ets.ErrAccess):
		return say("%s denied access: %w (set --cookie-file to the cluster's cookie, and --tls if the cluster uses TLS)")
	}
	return err
}

// cause is an error without what was tried with whom: who typed the command knows.
func cause(err error) error {
	for {
		switch e := err.(type) {
		case *banyan.OpError:
			err = e.Err
		case interface{ Unwrap() []error }:
			switch list := e.Unwrap(); {
			case len(list) == 2 && list[0] == banyan.ErrNoConnection:
				err = list[1]
			case len(list) == 2 && list[1] == banyan.ErrNotDelivered:
				err = list[0]
			default:
				return err
			}
		default:
			return err
		}
	}
}
