// SPDX-License-Identifier: Apache-2.0

package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/place"
)

// entityProvider is an alias so that the embedded field of Storage is not exported.
type entityProvider = entityview.Provider

// entitySource implements entityview.Source with package place.
type entitySource struct{ node *banyan.Node }

func (s entitySource) at(via string) place.Remote {
	return place.At(cmp.Or(banyan.Atom(via), s.node.Name()))
}

// declaring returns a node that declares a kind, preferably via. Not all nodes do during a rolling update.
func (s entitySource) declaring(ctx context.Context, via, kind string) (place.Remote, error) {
	r := s.at(via)
	isKind := func(f place.EntityFigures) bool { return f.Kind == kind }
	local, err := r.Entities(ctx, 0)
	if errors.Is(err, place.ErrNotStarted) {
		return r, entityview.ErrUnknownKind
	}
	if err != nil || slices.ContainsFunc(local, isKind) {
		return r, err
	}
	all, err := r.AllEntities(ctx, 0)
	if i := slices.IndexFunc(all.List, isKind); i >= 0 {
		return place.At(all.List[i].Node), nil
	}
	return r, cmp.Or(err, entityview.ErrUnknownKind)
}

// notSaved turns the error for a kind without readable states into entityview.ErrNotSaved. It also compares the text,
// because errors.ErrUnsupported loses its identity between nodes.
func notSaved(err error) error {
	if err == nil {
		return nil
	}
	if _, why, ok := strings.Cut(err.Error(), errors.ErrUnsupported.Error()+": the "); ok {
		return fmt.Errorf("%w (the %s)", entityview.ErrNotSaved, why)
	}
	return err
}

func (s entitySource) Indexes(ctx context.Context, via, kind string) (list []entityview.Index, err error) {
	ctx = s.node.Context(ctx)
	r, err := s.declaring(ctx, via, kind)
	if err != nil {
		return nil, err
	}
	all, err := r.Indexes(ctx, kind)
	for _, x := range all {
		list = append(list, entityview.Index{Name: x.Name, Built: x.Shards - x.Missing, Shards: x.Shards})
	}
	return list, err
}

func (s entitySource) Keys(ctx context.Context, via, kind, prefix, after string, limit int) (keys []string, err error) {
	ctx = s.node.Context(ctx)
	r, err := s.declaring(ctx, via, kind)
	if err != nil {
		return nil, err
	}
	for key, err := range r.Keys(ctx, kind, prefix, after) {
		if err != nil {
			return nil, notSaved(err)
		}
		keys = append(keys, key)
		if len(keys) >= limit {
			break
		}
	}
	return keys, nil
}

func (s entitySource) Status(ctx context.Context, via, kind, key string) (entityview.Status, error) {
	ctx = s.node.Context(ctx)
	r, err := s.declaring(ctx, via, kind)
	if err != nil {
		return entityview.Status{}, err
	}
	i, err := r.Entity(ctx, kind, key)
	status := entityview.Status{Node: string(i.Node), Shard: i.Shard, Status: i.State, Started: i.Started,
		Messages: i.Messages, Queue: i.Queue, LastError: i.LastError, LastErrorAt: i.LastErrorAt}
	if !i.PID.IsZero() {
		status.PID = i.PID.String()
	}
	return status, err
}

func (s entitySource) Stored(ctx context.Context, via, kind, key string) (entityview.Stored, error) {
	ctx = s.node.Context(ctx)
	r, err := s.declaring(ctx, via, kind)
	if err != nil {
		return entityview.Stored{}, err
	}
	e, err := r.Get(ctx, kind, key)
	return entityview.Stored{Version: e.Version, JSON: e.JSON, Problem: e.Problem, Changed: e.Changed,
		Reminders: scheduled(e.Reminders), Outbox: scheduled(e.Outbox)}, notSaved(err)
}

func scheduled(all []place.Scheduled) (list []entityview.Scheduled) {
	for _, s := range all {
		list = append(list, entityview.Scheduled{Name: s.Name, Message: s.Message, Payload: s.JSON, Due: s.Due})
	}
	return list
}

func (s entitySource) DeadLetters(ctx context.Context, via string, f entityview.Filter, limit int) ([]entityview.DeadLetter, error) {
	var list []entityview.DeadLetter
	for l, err := range s.at(via).DeadLetters(s.node.Context(ctx)) {
		if errors.Is(err, place.ErrNotStarted) {
			return nil, nil
		}
		if err != nil {
			return list, err
		}
		if !workFilter(f).Matches(l) {
			continue
		}
		list = append(list, entityview.DeadLetter{Letter: l.ID, From: l.From, To: l.To, Name: l.Name,
			Payload: l.JSON, Attempts: l.Attempts, Error: l.Error, Failed: l.Failed})
		if len(list) >= limit {
			break
		}
	}
	return list, nil
}

func (s entitySource) RetryDeadLetter(ctx context.Context, via, id string) error {
	return resolved(s.at(via).RetryDeadLetter(s.node.Context(ctx), id))
}

func (s entitySource) DiscardDeadLetter(ctx context.Context, via, id string) error {
	return resolved(s.at(via).DiscardDeadLetter(s.node.Context(ctx), id))
}

func resolved(err error) error {
	if errors.Is(err, place.ErrNoDeadLetter) {
		return entityview.ErrResolved
	}
	return err
}

func (s entitySource) Latencies(ctx context.Context, via string) ([]latency.Report, []string, error) {
	all, err := friend.Of[place.Placer]().Latencies(s.node.Context(ctx), cmp.Or(via, string(s.node.Name())))
	if errors.Is(err, place.ErrNotStarted) {
		return nil, nil, nil
	}
	return all.Nodes, all.Silent, err
}
