// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/sysmon"
)

// LogRecord is a log record of a node.
type LogRecord struct {
	At    time.Time
	Node  banyan.Atom
	Level string
	Text  string
}

// Logs is the result of [View.Logs].
type Logs struct {
	Rows   []LogRecord // the newest last
	Silent []Failure
}

// maxRecords bounds an answer.
const maxRecords = 1000

// Logs returns the latest log records of level from or higher, of a node or of all nodes if node is "". most limits
// their number, and is capped at 1,000. Only programs that use [sysmon.KeepLog] retain records.
func (v View) Logs(ctx context.Context, node banyan.Atom, from slog.Level, most int) (Logs, error) {
	return put[Logs](ctx, v, logsQuery{Node: node, From: int(from), Most: min(max(most, 0), maxRecords)})
}

// SearchLogs is like View.Logs with its highest limit. It returns only the records that contain search in any case, and
// that are older than before, unless that is zero.
func (v View) SearchLogs(
	ctx context.Context, node banyan.Atom, from slog.Level, search string, before time.Time,
) (Logs, error) {
	q := logsQuery{Node: node, From: int(from), Most: maxRecords, Search: fold(search), Before: before}
	l, err := put[Logs](ctx, v, q)
	l.Rows = slices.DeleteFunc(l.Rows, q.excludes) // a node of an earlier release ignores the conditions
	return l, err
}

type logsQuery struct {
	Node       banyan.Atom
	From, Most int
	Search     string    `etf:",omitempty"` // in lower case
	Before     time.Time `etf:",omitempty"`
}

func (q logsQuery) whom() banyan.Atom { return q.Node }

func (q logsQuery) at(node banyan.Atom) logsQuery {
	q.Node = node
	return q
}

func (q logsQuery) excludes(r LogRecord) bool {
	return !q.Before.IsZero() && !r.At.Before(q.Before) || q.Search != "" && !strings.Contains(fold(r.Text), q.Search)
}

// Call answers.
func (q logsQuery) Call(s *inspector, self *banyan.Self) (Logs, error) {
	return answer(s, self, q, func(parts []part[Logs]) (all Logs) {
		for _, p := range parts {
			all.Rows = append(all.Rows, p.value.Rows...)
		}
		coldsort.Stable(all.Rows, func(a, b LogRecord) int { return a.At.Compare(b.At) })
		all.Rows = all.Rows[max(0, len(all.Rows)-q.Most):]
		all.Silent = failures(parts)
		return all
	})
}

func (q logsQuery) here(_ context.Context, s *inspector) (l Logs, err error) {
	for _, r := range friend.Of[sysmon.Monitor]().Records(slog.Level(q.From), q.Most) {
		l.Rows = append(l.Rows, LogRecord{r.At, s.node.Name(), r.Level.String(), r.Text})
	}
	l.Rows = slices.DeleteFunc(l.Rows, q.excludes)
	return l, nil
}
