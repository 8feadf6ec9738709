// SPDX-License-Identifier: Apache-2.0

package workflowops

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

// ErrNotReady is an error of Client.Find.
var ErrNotReady = errors.New("the list of runs is not ready until the stored runs are indexed")

func init() {
	banyan.RegisterError("banyan_workflows.not_ready", ErrNotReady)
	banyan.RegisterCall[findQuery]("%banyan_workflows_find")
}

// Filter is workflow.Filter.
type Filter struct {
	Workflow, Status, IDPrefix string
	Children                   bool
}

var validWorkflow = regexp.MustCompile(`^[\w.-]{0,64}$`)

// Check returns an error if no run can match.
func (f Filter) Check() error {
	switch {
	case !validWorkflow.MatchString(f.Workflow):
		return fmt.Errorf("invalid workflow %.100q: want up to 64 letters, digits, dots, hyphens and underscores", f.Workflow)
	case f.Status != "" && !slices.Contains(Statuses, f.Status):
		return fmt.Errorf("invalid status %.100q: want one of %s", f.Status, strings.Join(Statuses, ", "))
	case len(f.IDPrefix) > 128 || !utf8.ValidString(f.IDPrefix):
		return fmt.Errorf("invalid id prefix %.100q: want up to 128 bytes of UTF-8", f.IDPrefix)
	}
	return nil
}

// Listing is the result of Client.Find.
type Listing struct {
	Page
	// Unindexed says that the list includes all children, because that without them is not ready.
	Unindexed bool
}

// unindexedCursor begins the cursors of an Unindexed listing, which continues as such. No other cursor has a dot.
const unindexedCursor = "all."

// Find returns up to limit runs, and asks for at most maxPages pages. While the index of top-level runs is being
// built, the listing is Unindexed.
func (c Client) Find(ctx context.Context, f Filter, cursor string, limit, maxPages int) (Listing, error) {
	cursor, unindexed := strings.CutPrefix(cursor, unindexedCursor)
	var page Page
	var err error
	if !unindexed {
		page, err = c.findPages(ctx, f, cursor, limit, maxPages)
		unindexed = errors.Is(err, ErrNotReady) && cursor == "" && !f.Children
	}
	if unindexed {
		f.Children = true
		page, err = c.findPages(ctx, f, cursor, limit, maxPages)
	}
	if unindexed && page.Next != "" {
		page.Next = unindexedCursor + page.Next
	}
	return Listing{Page: page, Unindexed: unindexed}, err
}

func (c Client) findPages(ctx context.Context, f Filter, cursor string, limit, maxPages int) (Page, error) {
	all := Page{Next: cursor}
	for range maxPages {
		page, err := ask[Page](ctx, c, findQuery{f, all.Next, min(limit-len(all.Runs), MaxPage)})
		if err != nil {
			return Page{}, err
		}
		all.Runs = append(all.Runs, page.Runs...)
		all.Next = page.Next
		if all.Next == "" || len(all.Runs) >= limit {
			break
		}
	}
	return all, nil
}

type findQuery struct {
	Filter Filter
	Cursor string
	Limit  int
}

func (q findQuery) Call(s *server, self *banyan.Self) (Page, error) {
	return answer(s, self, func(ctx context.Context) (Page, error) {
		return s.backend.Find(ctx, q.Filter, q.Cursor, min(q.Limit, MaxPage))
	})
}

func (findQuery) Audit() audit.Action {
	return audit.Action{Name: "workflow ls", Polled: true, Causes: append([]error{ErrNotReady}, auditedErrors...)}
}
