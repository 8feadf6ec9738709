// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // they may get fields
	banyan.RegisterCall[logQuery]("")
}

type logQuery struct {
	Kind  string
	Query store.LogQuery
	JSON  bool // in place of the stored data
}

func (m logQuery) Call(s *remoteServer, self *banyan.Self) (store.LogPage, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (store.LogPage, error) {
		return m.read(ctx, l, s.p.node.Name())
	})
}

func (m logQuery) read(ctx context.Context, l *localKind, node banyan.Atom) (page store.LogPage, err error) {
	if !slices.Contains(l.logNames(), m.Query.Log) {
		return page, unknownKindError(fmt.Sprintf("%q has no log %q on %s; its logs are %q", m.Kind, m.Query.Log, node, l.logNames()))
	}
	if err := errors.Join(checkKey(m.Kind, m.Query.Key), checkLogCursor(m.Kind, m.Query.Log, m.Query.Key, string(m.Query.From)), checkLimit(m.Query.Limit)); err != nil {
		return page, err
	}
	page, err = l.log(ctx, m.Query)
	for j := 0; m.JSON && j < len(page.Entries); j++ {
		page.Entries[j].Data = codec.JSON(page.Entries[j].Data)
	}
	return page, err
}

func (s *remoteServer) LogPage(self *banyan.Self, q ops.LogQuery) (ops.LogPage, error) {
	query := store.LogQuery{Log: q.Log, Key: q.Key, From: store.Seq(q.Cursor), Backward: !q.OldestFirst, Limit: q.Limit, Verify: true}
	return answerFor(s, self, q.Kind, func(ctx context.Context, l *localKind) (page ops.LogPage, _ error) {
		found, err := logQuery{q.Kind, query, true}.read(ctx, l, s.p.node.Name())
		if found.Foreign {
			return page, errForeignCursor
		}
		for _, e := range found.Entries {
			page.Entries = append(page.Entries, ops.LogEntry{Cursor: string(e.Seq), Time: micro(e.At).UTC(), JSON: e.Data})
			if found.More {
				page.Next = string(e.Seq)
			}
		}
		return page, err
	})
}

// Log returns a page of an entity's log, with the stored entries converted to JSON. The node must have declared
// the kind and the log. The other arguments and the results are those of [KeyLog.Page].
func (r Remote) Log(ctx context.Context, kind, log, key, cursor string, limit int, order Order) (page []Logged[json.RawMessage], next string, err error) {
	q := store.LogQuery{Log: log, Key: key, From: store.Seq(cursor), Backward: order == Newest, Limit: limit, Verify: true}
	found, err := banyan.Call(ctx, r.at, logQuery{kind, q, true})
	if found.Foreign {
		return nil, "", errForeignCursor
	}
	for _, e := range found.Entries {
		page = append(page, Logged[json.RawMessage]{Key: e.Key, Cursor: string(e.Seq), Time: micro(e.At).UTC(), Entry: e.Data, ID: entryID(e)})
		if found.More {
			next = string(e.Seq)
		}
	}
	return page, next, ops.NotStarted(err)
}

func (s *remoteServer) LogNames(self *banyan.Self, kind string) ([]string, error) {
	return answerFor(s, self, kind, func(_ context.Context, l *localKind) ([]string, error) { return l.logNames(), nil })
}

func (l *localKind) logNames() (names []string) {
	for _, log := range l.kind.d.logs {
		names = append(names, log.name)
	}
	return names
}

func (s *remoteServer) Consumers() (list []ops.ConsumerStats) {
	for _, l := range s.p.kinds {
		for _, f := range l.logs.Feeders {
			stats, paused := f.Stats(), s.p.office.pauses.has(consumerJob(f.ID.Name))
			list = append(list, ops.ConsumerStats{
				Kind: l.logs.Name, Log: f.ID.Log, Name: f.ID.Name,
				Lag: stats.Lag, Error: stats.Failure, Held: stats.Held, Paused: paused,
			})
		}
	}
	coldsort.Sort(list, func(a, b ops.ConsumerStats) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Log, b.Log), cmp.Compare(a.Name, b.Name))
	})
	return list
}
