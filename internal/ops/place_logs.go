// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/coldsort"
)

func init() {
	banyan.RegisterCall[logNamesQuery]("%place.logNamesQuery")
	banyan.RegisterCall[logPageQuery]("%banyan_place_log")
	banyan.RegisterCall[consumersQuery]("%place.consumersQuery")
}

// Logs returns the names of the logs of a kind.
func (p Place) Logs(ctx context.Context, kind string) ([]string, error) {
	return askPlace[[]string](ctx, p, logNamesQuery{kind})
}

type logNamesQuery struct{ Kind string }

func (q logNamesQuery) Call(b PlaceBackend, self *banyan.Self) ([]string, error) {
	return b.LogNames(self, q.Kind)
}

// LogQuery selects up to Limit entries of one log of an entity.
type LogQuery struct {
	Kind, Key, Log string
	Cursor         string // the page begins after this entry, or at one end of the log if it is ""
	OldestFirst    bool
	Limit          int
}

// LogPage has entries of a log.
type LogPage struct {
	Entries []LogEntry
	Next    string // the cursor for the next page; "" if there is none
}

// LogEntry is an entry of a log.
type LogEntry struct {
	Cursor string
	Time   time.Time
	JSON   []byte // empty if the stored data has no JSON form
}

// LogPage returns a page of a log.
func (p Place) LogPage(ctx context.Context, q LogQuery) (LogPage, error) {
	return askPlace[LogPage](ctx, p, logPageQuery(q))
}

type logPageQuery LogQuery

func (q logPageQuery) Call(b PlaceBackend, self *banyan.Self) (LogPage, error) {
	return b.LogPage(self, LogQuery(q))
}

func (q logPageQuery) Audit() audit.Action {
	return audit.Action{Name: "entity log", Object: q.Kind + "/" + q.Key, Detail: q.Log, Polled: true}
}

// ConsumerStats describes the progress of a log consumer in the shards that one node holds. See
// Place.Consumers.
type ConsumerStats struct {
	// Kind, Log and Name are the names of the kind, its log and the consumer.
	Kind, Log, Name string
	// Lag is the age of the oldest entry that the consumer has not processed.
	Lag time.Duration
	// Error is the error of the last batch or, if there is none, of the oldest entry that blocks a key.
	Error string
	// Held is the number of keys that are blocked by a failed entry.
	Held int `shown:"held_keys"`
	// Paused reports whether the consumer is paused by Place.PauseJobs.
	Paused bool
}

// Consumers returns the statistics of the consumers on the node, sorted by kind, log and name.
func (p Place) Consumers(ctx context.Context) ([]ConsumerStats, error) {
	return askPlace[[]ConsumerStats](ctx, p, consumersQuery{})
}

type consumersQuery struct{}

func (consumersQuery) Call(b PlaceBackend, _ *banyan.Self) ([]ConsumerStats, error) {
	return b.Consumers(), nil
}

// Consumer describes a consumer on all nodes. Lag is the maximum, Held the sum, and Error that of the failing node with
// the highest lag.
type Consumer struct {
	ConsumerStats
	Node banyan.Atom // that has this lag; "" if it is 0
}

// Consumers returns the consumers of the nodes that answer, sorted by kind, log and name.
func (nodes Places) Consumers(ctx context.Context) ([]Consumer, []Unanswered) {
	answers, silent := askEach(nodes, func(p Place) ([]ConsumerStats, error) { return p.Consumers(ctx) })
	return mergeConsumers(nodes, answers), silent
}

// mergeConsumers merges the answers, of which there is one for each node.
func mergeConsumers(nodes []banyan.Atom, answers [][]ConsumerStats) (merged []Consumer) {
	var all []Consumer
	for i, list := range answers {
		for _, c := range list {
			all = append(all, Consumer{c, nodes[i]})
		}
	}
	byName := func(a, b Consumer) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Log, b.Log), cmp.Compare(a.Name, b.Name))
	}
	coldsort.Stable(all, func(a, b Consumer) int { return cmp.Or(byName(a, b), cmp.Compare(b.Lag, a.Lag)) })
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
