// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

// ErrRunsNotReady is an error of Workflows.Find.
var ErrRunsNotReady = errors.New("the list of runs is not ready until the stored runs are indexed")

func init() {
	banyan.RegisterError("banyan_workflows.not_ready", ErrRunsNotReady)
	banyan.RegisterCall[findRunsQuery]("%banyan_workflows_find")
}

// RunFilter is workflow.Filter.
type RunFilter struct {
	Workflow, Status, IDPrefix string
	Children                   bool
}

var validWorkflow = regexp.MustCompile(`^[\w.-]{0,64}$`)

// Check returns an error if no run can match.
func (f RunFilter) Check() error {
	switch {
	case !validWorkflow.MatchString(f.Workflow):
		return fmt.Errorf("invalid workflow %.100q: want up to 64 letters, digits, dots, hyphens and underscores", f.Workflow)
	case f.Status != "" && !slices.Contains(RunStatuses, f.Status):
		return fmt.Errorf("invalid status %.100q: want one of %s", f.Status, strings.Join(RunStatuses, ", "))
	case len(f.IDPrefix) > 128 || !utf8.ValidString(f.IDPrefix):
		return fmt.Errorf("invalid id prefix %.100q: want up to 128 bytes of UTF-8", f.IDPrefix)
	}
	return nil
}

// RunListing is the result of Workflows.Find.
type RunListing struct {
	RunPage
	// Unindexed says that the list includes all children, because that without them is not ready.
	Unindexed bool
}

// unindexedCursor begins the cursors of an Unindexed listing, which continues as such. No other cursor has a dot.
const unindexedCursor = "all."

// Find returns up to limit runs, and asks for at most maxPages pages. While the index of top-level runs is being
// built, the listing is Unindexed.
func (c Workflows) Find(ctx context.Context, f RunFilter, cursor string, limit, maxPages int) (RunListing, error) {
	cursor, unindexed := strings.CutPrefix(cursor, unindexedCursor)
	var page RunPage
	var err error
	if !unindexed {
		page, err = c.findPages(ctx, f, cursor, limit, maxPages)
		unindexed = errors.Is(err, ErrRunsNotReady) && cursor == "" && !f.Children
	}
	if unindexed {
		f.Children = true
		page, err = c.findPages(ctx, f, cursor, limit, maxPages)
	}
	if unindexed && page.Next != "" {
		page.Next = unindexedCursor + page.Next
	}
	return RunListing{RunPage: page, Unindexed: unindexed}, err
}

func (c Workflows) findPages(ctx context.Context, f RunFilter, cursor string, limit, maxPages int) (RunPage, error) {
	all := RunPage{Next: cursor}
	for range maxPages {
		page, err := askWorkflows[RunPage](ctx, c, findRunsQuery{f, all.Next, min(limit-len(all.Runs), MaxRuns)})
		if err != nil {
			return RunPage{}, err
		}
		all.Runs = append(all.Runs, page.Runs...)
		all.Next = page.Next
		if all.Next == "" || len(all.Runs) >= limit {
			break
		}
	}
	return all, nil
}

type findRunsQuery struct {
	Filter RunFilter
	Cursor string
	Limit  int
}

func (q findRunsQuery) Call(s *workflowServer, self *banyan.Self) (RunPage, error) {
	return answerAside(s, self, func(ctx context.Context) (RunPage, error) {
		return s.backend.Find(ctx, q.Filter, q.Cursor, min(q.Limit, MaxRuns))
	})
}

func (findRunsQuery) Audit() audit.Action {
	return audit.Action{Name: "workflow ls", Polled: true, Causes: append([]error{ErrRunsNotReady}, auditedRunErrors...)}
}
