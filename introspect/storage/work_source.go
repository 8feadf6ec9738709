// SPDX-License-Identifier: Apache-2.0

package storage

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
	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/place"
)

func workFilter(f entityview.Filter) place.WorkFilter {
	return place.WorkFilter{Name: f.Name, From: f.From, Error: f.Error, State: place.WorkState(f.State)}
}

// askEach asks the nodes concurrently, and returns their answers in order. A node that has not started package place
// has no work, so it is not silent.
func askEach[R any](nodes []string, ask func(place.Remote) (R, error)) (answers []R, silent []entityview.Silent) {
	answers = make([]R, len(nodes))
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { answers[i], errs[i] = ask(place.At(banyan.Atom(node))) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil && !errors.Is(err, place.ErrNotStarted) {
			silent = append(silent, entityview.Silent{Node: nodes[i], Err: err})
		}
	}
	return answers, silent
}

func (s entitySource) Jobs(ctx context.Context, nodes []string) ([]entityview.JobType, []entityview.Silent) {
	ctx = s.node.Context(ctx)
	answers, silent := askEach(nodes, func(r place.Remote) ([]place.JobStats, error) { return r.Jobs(ctx) })
	sums := map[string]entityview.JobType{}
	for _, j := range slices.Concat(answers...) {
		sum := sums[j.Name]
		sums[j.Name] = entityview.JobType{
			Name:     j.Name,
			Waiting:  sum.Waiting + j.Waiting,
			Running:  sum.Running + j.Running,
			Retrying: sum.Retrying + j.Retrying,
			Oldest:   max(sum.Oldest, j.Oldest),
			Paused:   sum.Paused || j.Paused,
		}
	}
	byName := func(a, b entityview.JobType) int { return cmp.Compare(a.Name, b.Name) }
	return coldsort.Sorted(maps.Values(sums), byName), silent
}

func (s entitySource) Work(ctx context.Context, nodes []string, f entityview.Filter, limit int) (entityview.WorkList, []entityview.Silent) {
	ctx = s.node.Context(ctx)
	type answer struct {
		list []place.Work
		more bool
	}
	answers, silent := askEach(nodes, func(r place.Remote) (answer, error) {
		list, complete, err := r.Work(ctx, workFilter(f), limit)
		return answer{list, err == nil && !complete}, err
	})
	var all entityview.WorkList
	var found []place.Work
	for _, a := range answers {
		found, all.More = append(found, a.list...), all.More || a.more
	}
	states := []place.WorkState{place.WorkRunning, place.WorkWaiting, place.WorkDelayed}
	coldsort.Sort(found, func(a, b place.Work) int {
		return cmp.Or(slices.Index(states, a.State)-slices.Index(states, b.State), a.Time.Compare(b.Time),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	seen := map[string]bool{} // two nodes report a shard while it moves
	for _, w := range found {
		if seen[w.ID] {
			continue
		}
		seen[w.ID] = true
		if len(all.List) == limit {
			all.More = true
			break
		}
		all.List = append(all.List, entityview.Work{ID: w.ID, From: w.From, To: w.To, Name: w.Name, Payload: w.JSON,
			State: string(w.State), Node: string(w.Node), Time: w.Time, Named: w.Named, Attempts: w.Attempts, Error: w.Error})
	}
	return all, silent
}

func (s entitySource) SetPaused(ctx context.Context, nodes []string, job string, paused bool) error {
	ctx = s.node.Context(ctx)
	set := place.Remote.ResumeJobs
	if paused {
		set = place.Remote.PauseJobs
	}
	var skipped error // of a node that may have the type
	for _, node := range nodes {
		switch err := set(s.at(node), ctx, job); {
		case err == nil:
			return nil
		case errors.Is(err, place.ErrNotStarted), lacksJob(err):
		case errors.Is(err, banyan.ErrNotDelivered):
			skipped = cmp.Or(skipped, fmt.Errorf("%s: %w", node, err))
		default:
			return err
		}
	}
	if skipped != nil {
		return fmt.Errorf("no node that answered has the job type %q: %w", job, skipped)
	}
	return fmt.Errorf("%q: %w", job, entityview.ErrUnknownJob)
}

// lacksJob compares the text, because package place exports no error for a type that a node does not have.
func lacksJob(err error) bool {
	return strings.Contains(err.Error(), "there is no such type") || strings.Contains(err.Error(), " has no jobs")
}
