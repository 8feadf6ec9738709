// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/place"
)

// Filter selects the runs that [Find] returns. An empty field matches all runs.
type Filter struct {
	Workflow string
	Status   Status
	IDPrefix string
	// Children includes all child runs. By default, a child run is listed only if it is parked. The others can
	// be found through StepInfo.Child of their parent's steps.
	Children bool
}

// statusOrder has the runs that need an operator first, and the finished ones last.
var statusOrder = []Status{Parked, Running, Waiting, Compensating, Completed, Failed, Canceled}

// Find returns a page of up to limit runs that match f. The limit must be between 1 and 1,000. Runs are grouped by
// status, with parked runs first, and are ordered from newest to oldest within each group.
//
// Pass "" as cursor for the first page, and then the returned next, with the same filter. Find does a bounded
// amount of work for each page, so a page may be short or empty although more runs match: continue until next is
// "". A run whose status changes between pages may be missed or listed twice.
//
// Find returns [place.ErrInvalidPage] if the filter, cursor or limit is invalid. During an upgrade from a release
// without Find, and until the stored runs have been indexed, it returns [place.ErrIndexIncomplete] unless
// f.Children is set.
func Find(ctx context.Context, f Filter, cursor string, limit int) (list []Info, next string, err error) {
	if err := f.check(); err != nil {
		return nil, "", fmt.Errorf("workflow: find runs: %w: %w", place.ErrInvalidPage, err)
	}
	index := topLevel
	if f.Children {
		index = byStatus
	}
	rows, next, err := index.Page(ctx, cursor, limit, placeHooks.IndexSearch(f.statuses(), f.Workflow, f.IDPrefix))
	if errors.Is(err, place.ErrIndexIncomplete) {
		return nil, "", fmt.Errorf("workflow: find runs: the list is not ready until all nodes are updated "+
			"and have indexed the stored runs: %w", err)
	}
	if err != nil {
		return nil, "", fmt.Errorf("workflow: find runs: %w", err)
	}
	for _, row := range rows {
		list = append(list, row.State.info(refOf(row.Key)))
	}
	return list, next, nil
}

func (f Filter) check() error {
	switch {
	case f.Workflow != "" && !validName.MatchString(f.Workflow):
		return fmt.Errorf("invalid workflow %.100q: want a name that matches %v", f.Workflow, validName)
	case f.Status != "" && !slices.Contains(statusOrder, f.Status):
		return fmt.Errorf("invalid status %.100q: want one of %v", f.Status, statusOrder)
	case len(f.IDPrefix) > maxID:
		return fmt.Errorf("the id prefix has %d bytes, and an id has at most %d", len(f.IDPrefix), maxID)
	}
	return nil
}

func (f Filter) statuses() (list []string) {
	for _, status := range statusOrder {
		if f.Status == "" || f.Status == status {
			list = append(list, string(status))
		}
	}
	return list
}
