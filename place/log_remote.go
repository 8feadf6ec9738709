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
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // they may get fields
	banyan.RegisterCall[logQuery]("")
	banyan.RegisterCall[logNamesQuery]("")
	banyan.RegisterCall[consumersQuery]("")
}

type logQuery struct {
	Kind  string
	Query store.LogQuery
	JSON  bool // in place of the stored data
}

func (m logQuery) Call(s *remoteServer, self *banyan.Self) (store.LogPage, error) {
	return answerFor(s, self, m.Kind, func(ctx context.Context, l *localKind) (page store.LogPage, err error) {
		i := slices.IndexFunc(l.kind.d.logs, func(log *logType) bool { return log.name == m.Query.Log })
		if i < 0 {
			return page, unknownKindError(fmt.Sprintf("%q has no log %q on %s; its logs are %q", m.Kind, m.Query.Log, s.p.node.Name(), l.logNames()))
		}
		if err := errors.Join(checkKey(m.Kind, m.Query.Key), checkLogCursor(m.Kind, m.Query.Log, m.Query.Key, string(m.Query.From)), checkLimit(m.Query.Limit)); err != nil {
			return page, err
		}
		page, err = l.log(ctx, m.Query)
		for j := 0; m.JSON && j < len(page.Entries); j++ {
			page.Entries[j].Data = codec.JSON(page.Entries[j].Data)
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
	return page, next, notStarted(err)
}

// Logs returns the names of the logs of a kind that the node has declared.
func (r Remote) Logs(ctx context.Context, kind string) ([]string, error) {
	names, err := banyan.Call(ctx, r.at, logNamesQuery{kind})
	return names, notStarted(err)
}

type logNamesQuery struct{ Kind string }

func (m logNamesQuery) Call(s *remoteServer, self *banyan.Self) ([]string, error) {
	return answerFor(s, self, m.Kind, func(_ context.Context, l *localKind) ([]string, error) { return l.logNames(), nil })
}

func (l *localKind) logNames() (names []string) {
	for _, log := range l.kind.d.logs {
		names = append(names, log.name)
	}
	return names
}

// Consumers returns the statistics of the log consumers on the node, sorted by kind, log and name.
func (r Remote) Consumers(ctx context.Context) ([]ConsumerStats, error) {
	list, err := banyan.Call(ctx, r.at, consumersQuery{})
	return list, notStarted(err)
}

type consumersQuery struct{}

func (consumersQuery) Call(s *remoteServer, _ *banyan.Self) (list []ConsumerStats, _ error) {
	for _, l := range s.p.kinds {
		for _, f := range l.logs.Feeders {
			stats, paused := f.Stats(), s.p.office.pauses.has(consumerJob(f.ID.Name))
			list = append(list, ConsumerStats{l.logs.Name, f.ID.Log, f.ID.Name, stats.Lag, stats.Failure, stats.Held, paused})
		}
	}
	coldsort.Sort(list, func(a, b ConsumerStats) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Log, b.Log), cmp.Compare(a.Name, b.Name))
	})
	return list, nil
}
