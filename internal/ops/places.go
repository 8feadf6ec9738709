// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// Places asks package place on several nodes, and merges their answers.
type Places []banyan.Atom

// Unanswered is a node that did not answer.
type Unanswered struct {
	Node banyan.Atom
	Err  error
}

// Failures describes the nodes for an operator, each once.
func Failures(silent []Unanswered) (list []Failure) {
	for _, s := range silent {
		if !slices.ContainsFunc(list, func(f Failure) bool { return f.Node == s.Node }) {
			list = append(list, Failure{s.Node, why(s.Err)})
		}
	}
	return list
}

// askEach asks the nodes concurrently, and returns their answers in order. A node that has not started package place
// has no work, so it is not silent.
func askEach[R any](nodes Places, ask func(Place) (R, error)) (answers []R, silent []Unanswered) {
	answers = make([]R, len(nodes))
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { answers[i], errs[i] = ask(PlaceAt(node)) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil && !errors.Is(err, ErrNotStarted) {
			silent = append(silent, Unanswered{nodes[i], err})
		}
	}
	return answers, silent
}

// Outboxes returns the statistics of each node, which are zero for a silent one.
func (nodes Places) Outboxes(ctx context.Context) ([]OutboxStats, []Unanswered) {
	return askEach(nodes, func(p Place) (OutboxStats, error) { return p.Outbox(ctx) })
}

// Jobs returns the job types by name, summed over the nodes that answer.
func (nodes Places) Jobs(ctx context.Context) ([]JobStats, []Unanswered) {
	answers, silent := askEach(nodes, func(p Place) ([]JobStats, error) { return p.Jobs(ctx) })
	sums := map[string]JobStats{}
	for _, j := range slices.Concat(answers...) {
		sum := sums[j.Name]
		j.Waiting += sum.Waiting
		j.Running += sum.Running
		j.Retrying += sum.Retrying
		j.Oldest = max(j.Oldest, sum.Oldest)
		j.Paused = j.Paused || sum.Paused
		sums[j.Name] = j
	}
	return coldsort.Sorted(maps.Values(sums), func(a, b JobStats) int { return cmp.Compare(a.Name, b.Name) }), silent
}

// WorkStates are in the order of Places.Work.
var WorkStates = []WorkState{WorkRunning, WorkWaiting, WorkDelayed}

// Work returns up to limit posts and jobs of the nodes that answer, by state and then by time.
func (nodes Places) Work(ctx context.Context, f WorkFilter, limit int) (WorkList, []Unanswered) {
	type answer struct {
		list []Work
		more bool
	}
	answers, silent := askEach(nodes, func(p Place) (answer, error) {
		list, complete, err := p.Work(ctx, f, limit)
		return answer{list, err == nil && !complete}, err
	})
	all := WorkList{Complete: true}
	var found []Work
	for _, a := range answers {
		found, all.Complete = append(found, a.list...), all.Complete && !a.more
	}
	coldsort.Sort(found, func(a, b Work) int {
		return cmp.Or(slices.Index(WorkStates, a.State)-slices.Index(WorkStates, b.State), a.Time.Compare(b.Time),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	seen := map[string]bool{} // two nodes report a shard while it moves
	for _, w := range found {
		if seen[w.ID] {
			continue
		}
		seen[w.ID] = true
		if len(all.List) == limit {
			all.Complete = false
			break
		}
		all.List = append(all.List, w)
	}
	return all, silent
}

// ErrUnknownJob means that no node has a job type.
var ErrUnknownJob = errors.New("no such job type")

// SetPaused pauses or resumes a job type in the whole cluster. It tries the nodes until one knows the type.
func (nodes Places) SetPaused(ctx context.Context, job string, pause bool) error {
	var skipped error // of a node that may have the type
	for _, node := range nodes {
		switch err := PlaceAt(node).SetPaused(ctx, job, pause); {
		case err == nil:
			return nil
		case errors.Is(err, ErrNotStarted), lacksJob(err):
		case errors.Is(err, banyan.ErrNotDelivered):
			skipped = cmp.Or(skipped, fmt.Errorf("%s: %w", node, err))
		default:
			return err
		}
	}
	if skipped != nil {
		return fmt.Errorf("no node that answered has the job type %q: %w", job, skipped)
	}
	return fmt.Errorf("%q: %w", job, ErrUnknownJob)
}

// lacksJob compares the text, because that error has no code.
func lacksJob(err error) bool {
	return strings.Contains(err.Error(), "there is no such type") || strings.Contains(err.Error(), " has no jobs")
}
