// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

// moveTime is how long a process may take to stop and to start elsewhere.
const moveTime = 30 * time.Second

// placeAsk makes a command that asks a node for something about a placed process.
func placeAsk(use, short, example string, args int, timeout time.Duration,
	do func(ctx context.Context, at ops.Place, args []string, out io.Writer, f format) error) *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: use, Short: short, Example: example, Args: cobra.ExactArgs(args),
		RunE: func(c *cobra.Command, args []string) error {
			return k.askStored(c.Context(), &f, func(ctx context.Context, node banyan.Atom) error {
				err := do(ctx, ops.PlaceAt(node), args, c.OutOrStdout(), f)
				if errors.Is(err, place.ErrNotStarted) || errors.Is(err, place.ErrNoChild) {
					return coded{exitNotFound, err}
				}
				return explain(node, err)
			})
		},
	}
	k.flags(c, timeout)
	f.flags(c)
	return strict(c)
}

func placeExplainCommand() *cobra.Command {
	return placeAsk("explain NAME", "Explain the placement of a process",
		"  banyan place explain ingest/reader/7 --node a@127.0.0.1", 1, answerTime,
		func(ctx context.Context, at ops.Place, args []string, out io.Writer, f format) error {
			e, err := at.Command(ctx, ops.Explain, args[0])
			if err != nil {
				return err
			}
			if f.name == "table" || f.name == "wide" {
				where := "nowhere"
				if e.Node != "" {
					where = fmt.Sprintf("on %s, with token %d", e.Node, e.Token)
				}
				_, _ = fmt.Fprintf(out, "%s: %s\n%s\n\n", printable(e.Name), printable(where), printable(e.State)) // print tells
			}
			return candidateTable(e).print(out, f)
		})
}

func placeMoveCommand() *cobra.Command {
	return placeAsk("move NAME NODE", "Move a placed process, or part of a tree, to another node",
		"  banyan place move ingest/reader/7 b@127.0.0.1 --node a@127.0.0.1", 2, moveTime,
		func(ctx context.Context, at ops.Place, args []string, _ io.Writer, _ format) error {
			to, err := fullName(args[1])
			if err != nil {
				return err
			}
			return at.Move(ctx, args[0], to)
		})
}

func placeStopCommand() *cobra.Command {
	return placeAsk("stop NAME", "Stop a tree or some of its children until they are restarted",
		"  banyan place stop ingest/reader --node a@127.0.0.1", 1, moveTime,
		func(ctx context.Context, at ops.Place, args []string, _ io.Writer, _ format) error {
			_, err := at.Command(ctx, ops.Stop, args[0])
			return err
		})
}

func placeRestartCommand() *cobra.Command {
	return placeAsk("restart NAME", "Restart a tree or some of its children, whether running or stopped",
		"  banyan place restart ingest --node a@127.0.0.1", 1, moveTime,
		func(ctx context.Context, at ops.Place, args []string, _ io.Writer, _ format) error {
			_, err := at.Command(ctx, ops.Restart, args[0])
			return err
		})
}

// candidateJSON is a node as a place for one process. Its fields are a contract.
type candidateJSON struct {
	Process string `json:"process"`
	Token   string `json:"token"` // a number of 64 bits
	State   string `json:"state"`
	Node    string `json:"node"`
	Here    bool   `json:"here"`
	Fits    bool   `json:"fits"`
	Why     string `json:"why"`
}

func candidateTable(e place.Explanation) rows[candidateJSON] {
	r := rows[candidateJSON]{
		name:   func(c candidateJSON) string { return c.Node },
		head:   []string{"NODE", "HERE", "FITS", "WHY"},
		narrow: 4,
		cols:   func(c candidateJSON) []string { return []string{c.Node, yes(c.Here), yes(c.Fits), c.Why} },
	}
	for _, n := range e.Nodes {
		r.list = append(r.list, candidateJSON{e.Name, fmt.Sprint(e.Token), e.State, string(n.Node), n.Here, n.Fits, n.Why})
	}
	return r
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return ""
}
