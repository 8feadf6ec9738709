// SPDX-License-Identifier: Apache-2.0

package workflowops

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
)

// Client asks the first of its nodes that has workflows. Not all do during a rolling update.
type Client struct{ Nodes []string }

// Get returns a run with its steps.
func (c Client) Get(ctx context.Context, run string) (Run, error) {
	return ask[Run](ctx, c, getQuery{Run: run})
}

// GetWithValues is Get with Run.Values, and is audited as such.
func (c Client) GetWithValues(ctx context.Context, run string) (Run, error) {
	return ask[Run](ctx, c, getQuery{Run: run, Values: true})
}

// Act returns when the action is durable.
func (c Client) Act(ctx context.Context, run string, do Action) error {
	_, err := ask[bool](ctx, c, actQuery{run, do})
	return err
}

// Settle returns when the settlement is durable.
func (c Client) Settle(ctx context.Context, s Settlement) error {
	_, err := ask[bool](ctx, c, settleQuery(s))
	return err
}

func ask[R any, Q banyan.Query[*server, R]](ctx context.Context, c Client, q Q) (none R, _ error) {
	var skipped error // of a node that may have workflows
	for _, node := range c.Nodes {
		switch r, err := banyan.Call(ctx, banyan.At[*server](serverName, banyan.Atom(node)), q); {
		case errors.Is(err, banyan.ErrNoProcess):
		case errors.Is(err, banyan.ErrNotDelivered):
			skipped = cmp.Or(skipped, fmt.Errorf("%w: %w", ErrUnavailable, err))
		default:
			return r, err
		}
	}
	return none, cmp.Or(skipped, ErrNoWorkflows)
}
