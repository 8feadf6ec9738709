// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/big"
	"strings"

	"github.com/banyan-go/banyan/internal/plaintext"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/rpc"
)

func callCommand() *cobra.Command {
	var k connection
	c := &cobra.Command{
		Use: "call MODULE:FUNCTION [ARGUMENT...]", Short: "Call a function on a node, like erl_call", Args: cobra.MinimumNArgs(1),
		Long: `Call calls a function that a Banyan node has registered with package rpc, or a function of an Erlang
or Elixir node.

Arguments are JSON: a number, "text", a list, an object, true, false or null. A word that is not
valid JSON is an atom, as is :word. To pass a negative number, put all flags first, then --.

Exit codes: 0 success, 1 the function failed, 2 invalid usage, 4 unreachable or timed out, 5 denied.`,
		Example: "  banyan call --node a@127.0.0.1 shop:price '\"tea\"' 3",
		RunE: func(c *cobra.Command, args []string) error {
			module, function, ok := strings.Cut(args[0], ":")
			if !ok || module == "" || function == "" {
				return usage("invalid function %q: want MODULE:FUNCTION", args[0])
			}
			var list []any
			for _, a := range args[1:] {
				v, err := argument(a)
				if err != nil {
					return err
				}
				v, err = etf.TermOf(v) // JSON does not say which Go types the function expects
				if err != nil {
					return usage("invalid argument %s: %w", a, err)
				}
				list = append(list, v)
			}
			return k.ask(c.Context(), &format{name: "table"}, nil, func(ctx context.Context, node banyan.Atom) error {
				// A call in Erlang's form does not wait for the hello, so a refused node would run the function.
				if err := friend.Of[banyan.Node]().Greet(ctx, node); err != nil {
					return explain(node, err)
				}
				v, err := rpc.Call[any](ctx, node, banyan.Atom(module), banyan.Atom(function), list...)
				if err == nil {
					v, err = etf.TermOf(v) // the output is the same for Erlang nodes and all builds
				}
				if err != nil {
					return explain(node, err)
				}
				_, err = fmt.Fprintln(c.OutOrStdout(), plaintext.Of(ops.Text(v)))
				return err
			})
		},
	}
	k.flags(c, answerTime)
	return strict(c)
}

// argument reads one.
func argument(text string) (any, error) {
	if err := json.Unmarshal([]byte(text), new(json.RawMessage)); err != nil { // the whole text, unlike a decoder
		if strings.ContainsAny(text, "[]{}\"") {
			return nil, usage("invalid argument %s: %w: want JSON or a single word", text, err)
		}
		return banyan.Atom(strings.TrimPrefix(text, ":")), nil
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, usage("%s: %w", text, err)
	}
	return term(v), nil
}

// term makes what JSON says a term.
func term(v any) any {
	switch v := v.(type) {
	case nil:
		return banyan.Atom("nil")
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		if n, ok := new(big.Int).SetString(v.String(), 10); ok {
			return n
		}
		f, _ := v.Float64() // JSON has no others
		return f
	case []any:
		for i := range v {
			v[i] = term(v[i])
		}
	case map[string]any:
		m := map[any]any{}
		for k, x := range v {
			m[k] = term(x)
		}
		return m
	}
	return v
}
