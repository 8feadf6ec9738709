// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// look does something with a view through the nodes that are asked.
func (k *connection) look(ctx context.Context, f *format, do func(context.Context, ops.View) error) error {
	if f != nil {
		if err := f.check(); err != nil {
			return err
		}
	}
	nodes, err := k.asked()
	if err != nil {
		return err
	}
	v := ops.Through(nodes...)
	return k.with(ctx, func(ctx context.Context) error {
		err := do(ctx, v)
		if len(nodes) > 1 && exitCode(err) == exitUnreachable { // the view has tried them all
			return explain(banyan.Atom("each of "+k.node), err)
		}
		return explain(v.Via(), err)
	})
}

// about does something that the asked node hands on to one node; "" is all nodes. If that one is not reached, the
// error names it: the asked node is well.
func about(ctx context.Context, v ops.View, node banyan.Atom, do func() error) error {
	if node == "" {
		return do()
	}
	names, err := v.Names(ctx)
	if err != nil {
		return err
	}
	via := v.Via()
	err = do()
	switch {
	case exitCode(err) != exitUnreachable || node == via:
		return err
	case !slices.Contains(names, node):
		return noSuchNode(node)
	}
	const text = `%s does not respond to %s, which forwarded the request ("banyan node ls" shows which nodes are reachable)`
	return coded{exitUnreachable, explained{fmt.Errorf(text, node, via)}}
}

func noSuchNode(node banyan.Atom) error {
	return coded{exitNotFound, fmt.Errorf(`the cluster has no running node named %s ("banyan node ls" lists the nodes)`, node)}
}

// shown is an answer of package introspect, as programs read it.
type shown[T any] struct{ v T }

// MarshalJSON has its field names, which are a contract.
func (s shown[T]) MarshalJSON() ([]byte, error) { return ops.JSON(s.v) }

// show makes rows of answers.
func show[T any](list []T, narrow int, head []string, name func(T) string, cols func(T) []string) rows[shown[T]] {
	r := rows[shown[T]]{head: head, narrow: narrow, name: func(s shown[T]) string { return name(s.v) }, cols: func(s shown[T]) []string { return cols(s.v) }}
	for _, v := range list {
		r.list = append(r.list, shown[T]{v})
	}
	return r
}

// partly is the error after an answer that lacks some nodes.
func partly(silent []ops.Failure) error {
	if len(silent) == 0 {
		return nil
	}
	var why []string
	for _, f := range silent {
		why = append(why, fmt.Sprintf("%s: %s", f.Node, f.Why))
	}
	return coded{exitPartial, fmt.Errorf("incomplete result, some nodes did not respond: %s", strings.Join(why, "; "))}
}

// known prints a number, or nothing if it is not known.
func known[T int | int64](n T) string {
	if n < 0 {
		return ""
	}
	return fmt.Sprint(n)
}

// several prints a number with the words that fit it.
func several[T int | int64](n T, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

func perSecond(r float64) string {
	switch {
	case r < 0:
		return ""
	case r > 0 && r < 10:
		return fmt.Sprintf("%.1f", r)
	}
	return fmt.Sprintf("%.0f", r)
}

// age prints for how long something is so.
func age(t, now time.Time) string {
	if t.IsZero() {
		return ""
	}
	switch d := now.Sub(t); {
	case d < time.Minute:
		return fmt.Sprintf("%ds", max(d, 0)/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	default:
		return fmt.Sprintf("%dd", d/(24*time.Hour))
	}
}

// printJSON prints one answer; as jsonl in one line.
func printJSON(c *cobra.Command, f format, v any) error {
	e := json.NewEncoder(jsonOutput(c.OutOrStdout()))
	e.SetEscapeHTML(false) // pids have < and >
	if f.name != "jsonl" {
		e.SetIndent("", "  ")
	}
	return e.Encode(shown[any]{v})
}

// completeTime bounds a completion: it takes that long only if a node is silent.
const completeTime = 2 * ops.NodeTimeout

// completeProcesses offers the names of living processes.
func (k *connection) completeProcesses(c *cobra.Command, args []string, typed string) (list []string, _ cobra.ShellCompDirective) {
	if len(args) == 0 {
		k.timeout = completeTime
		on, _ := c.Flags().GetString("on") // without the flag: all nodes
		q := ops.ProcessQuery{Filter: typed, Node: banyan.Atom(on), Sort: ops.ByName, Most: 200}
		_ = k.look(c.Context(), nil, func(ctx context.Context, v ops.View) error { // without an answer there is nothing to offer
			p, err := v.Processes(ops.AtOnce(ctx), q)
			for _, r := range p.Rows {
				// A key of an entity is part of its name, and anybody may have chosen it: it must not steer the shell.
				if r.Name != "" && strings.HasPrefix(r.Name, typed) && printable(r.Name) == r.Name {
					list = append(list, r.Name+"\t"+printable(string(r.PID.Node)+" "+r.Kind))
				}
			}
			return err
		})
	}
	return list, cobra.ShellCompDirectiveNoFileComp
}

// completeNodes offers the names of the cluster's nodes.
func (k *connection) completeNodes(c *cobra.Command, args []string, _ string) (list []string, _ cobra.ShellCompDirective) {
	if len(args) == 0 {
		k.timeout = completeTime
		_ = k.look(c.Context(), nil, func(ctx context.Context, v ops.View) error { // likewise
			nodes, err := v.Names(ctx)
			for _, n := range nodes {
				list = append(list, printable(string(n)))
			}
			return err
		})
	}
	return list, cobra.ShellCompDirectiveNoFileComp
}

// completeOn offers them for the flag --on, whatever arguments there are.
func (k *connection) completeOn(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	return k.completeNodes(c, nil, typed)
}

// offer has a flag completed with the values that it takes.
func offer(c *cobra.Command, flag string, values ...string) {
	complete := cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
	_ = c.RegisterFlagCompletionFunc(flag, complete) // the flag is there
}
