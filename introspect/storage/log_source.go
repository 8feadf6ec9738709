// SPDX-License-Identifier: Apache-2.0

package storage

import (
	"cmp"
	"context"

	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/place"
)

func (s entitySource) Logs(ctx context.Context, via, kind string) ([]string, error) {
	ctx = s.node.Context(ctx)
	r, err := s.declaring(ctx, via, kind)
	if err != nil {
		return nil, err
	}
	return r.Logs(ctx, kind)
}

func (s entitySource) Log(ctx context.Context, via, kind, log, key, cursor string, limit int) (entityview.LogPage, error) {
	ctx = s.node.Context(ctx)
	r, err := s.declaring(ctx, via, kind)
	if err != nil {
		return entityview.LogPage{}, err
	}
	entries, next, err := r.Log(ctx, kind, log, key, cursor, limit, place.Newest)
	page := entityview.LogPage{Next: next}
	for _, e := range entries {
		page.Entries = append(page.Entries, entityview.LogEntry{Cursor: e.Cursor, Time: e.Time, JSON: e.Entry})
	}
	return page, err
}

func (s entitySource) Duplicates(ctx context.Context, via, kind string) (list []entityview.Duplicate, err error) {
	ctx = s.node.Context(ctx)
	r, err := s.declaring(ctx, via, kind)
	if err != nil {
		return nil, err
	}
	all, err := r.Duplicates(ctx, kind)
	for _, d := range all {
		list = append(list, entityview.Duplicate{Index: d.Index, Value: d.Value, Keys: d.Keys})
	}
	return list, err
}

func (s entitySource) Consumers(ctx context.Context, nodes []string) ([]entityview.Consumer, []entityview.Silent) {
	ctx = s.node.Context(ctx)
	answers, silent := askEach(nodes, func(r place.Remote) ([]place.ConsumerStats, error) { return r.Consumers(ctx) })
	return mergeConsumers(nodes, answers), silent
}

// mergeConsumers merges the answers, of which there is one for each node.
func mergeConsumers(nodes []string, answers [][]place.ConsumerStats) (merged []entityview.Consumer) {
	var all []entityview.Consumer
	for i, list := range answers {
		for _, c := range list {
			all = append(all, entityview.Consumer{Kind: c.Kind, Log: c.Log, Name: c.Name, Lag: c.Lag, Node: nodes[i], Error: c.Error,
				Held: c.Held, Paused: c.Paused})
		}
	}
	byName := func(a, b entityview.Consumer) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Log, b.Log), cmp.Compare(a.Name, b.Name))
	}
	coldsort.Stable(all, func(a, b entityview.Consumer) int { return cmp.Or(byName(a, b), cmp.Compare(b.Lag, a.Lag)) })
	for _, c := range all {
		if n := len(merged); n > 0 && byName(merged[n-1], c) == 0 {
			merged[n-1].Error = cmp.Or(merged[n-1].Error, c.Error)
			merged[n-1].Held += c.Held
			continue
		}
		if c.Lag == 0 {
			c.Node = ""
		}
		merged = append(merged, c)
	}
	return merged
}
