// SPDX-License-Identifier: Apache-2.0

package backend

import (
	"cmp"
	"context"

	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/workflowops"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// AcceptRestore implements workflowops.Backend.
func (Runs) AcceptRestore(ctx context.Context) (restored int64, _ error) {
	restored, err := friend.Of[place.Placer]().AcceptRestore(ctx)
	if err == nil && restored == 0 {
		return 0, workflowops.ErrNotRestored
	}
	return restored, translate(err)
}

// RecheckParked implements workflowops.Backend.
func (Runs) RecheckParked(ctx context.Context, cursor string) (workflowops.Rechecked, error) {
	results, next, err := friend.Of[workflow.Option]().RecheckParked(ctx, cursor)
	page := workflowops.Rechecked{Next: next}
	for _, failure := range results {
		if failure == nil {
			page.Continued++
			continue
		}
		page.Failed++
		page.Cause = cmp.Or(page.Cause, failure.Error())
	}
	return page, translate(err)
}
