// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
)

// Workflows asks the first of its nodes that has workflows. Not all do during a rolling update.
type Workflows struct{ Nodes []banyan.Atom }

// Get returns a run with its steps.
func (c Workflows) Get(ctx context.Context, run string) (Run, error) {
	return askWorkflows[Run](ctx, c, getRunQuery{Run: run})
}

// GetWithValues is Get with Run.Values, and is audited as such.
func (c Workflows) GetWithValues(ctx context.Context, run string) (Run, error) {
	return askWorkflows[Run](ctx, c, getRunQuery{Run: run, Values: true})
}

// Act returns when the action is durable.
func (c Workflows) Act(ctx context.Context, run string, do RunAction) error {
	_, err := askWorkflows[bool](ctx, c, actOnRunQuery{run, do})
	return err
}

// Settle returns when the settlement is durable.
func (c Workflows) Settle(ctx context.Context, s Settlement) error {
	_, err := askWorkflows[bool](ctx, c, settleQuery(s))
	return err
}

func askWorkflows[R any, Q banyan.Query[*workflowServer, R]](ctx context.Context, c Workflows, q Q) (none R, _ error) {
	var skipped error // of a node that may have workflows
	for _, node := range c.Nodes {
		switch r, err := banyan.Call(ctx, banyan.At[*workflowServer](WorkflowFeature, node), q); {
		case errors.Is(err, banyan.ErrNoProcess):
		case errors.Is(err, banyan.ErrNotDelivered):
			skipped = cmp.Or(skipped, fmt.Errorf("%w: %w", ErrRunsUnavailable, err))
		default:
			return r, err
		}
	}
	return none, cmp.Or(skipped, ErrNoWorkflows)
}
