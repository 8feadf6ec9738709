// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/onenode"
	"github.com/banyan-go/banyan/supervisor"
)

// pagedBackend has three pages with one run each. A filter that hides children fails with hidden, and any other with
// shown.
type pagedBackend struct {
	WorkflowBackend
	hidden, shown error
}

func (b pagedBackend) Find(_ context.Context, f RunFilter, cursor string, _ int) (RunPage, error) {
	n, _ := strconv.Atoi(cursor)
	page := RunPage{Runs: []Run{{Name: strconv.Itoa(n)}}}
	if n < 2 {
		page.Next = strconv.Itoa(n + 1)
	}
	if f.Children {
		return page, b.shown
	}
	return page, b.hidden
}

func TestFindWhileRunsAreIndexed(t *testing.T) {
	for name, c := range map[string]struct {
		backend   pagedBackend
		filter    RunFilter
		unindexed bool
		err       error
	}{
		"ready":                   {},
		"indexing":                {pagedBackend{hidden: ErrRunsNotReady}, RunFilter{IDPrefix: "a"}, true, nil},
		"indexing, with children": {pagedBackend{hidden: ErrRunsNotReady}, RunFilter{Children: true}, false, nil},
		"no index is ready":       {pagedBackend{hidden: ErrRunsNotReady, shown: ErrRunsNotReady}, RunFilter{}, false, ErrRunsNotReady},
	} {
		onenode.Run(t, func(t *testing.T, n *banyan.Node, _ *onenode.Log) {
			if _, err := supervisor.New("runs", supervisor.OneForOne, WorkflowServer(c.backend)).Start(n); err != nil {
				t.Fatal(err)
			}
			client := Workflows{Nodes: []banyan.Atom{n.Name()}}
			got := ""
			for cursor, more := "", true; more; more = cursor != "" {
				list, err := client.Find(n.Context(t.Context()), c.filter, cursor, 10, 2)
				if !errors.Is(err, c.err) || err == nil && list.Unindexed != c.unindexed {
					t.Fatalf("%s: got %+v, %v", name, list, err)
				}
				for _, run := range list.Runs {
					got += run.Name
				}
				cursor = list.Next
			}
			if c.err == nil && got != "012" {
				t.Errorf("%s: got the runs %q", name, got)
			}
		})
	}
}
