// SPDX-License-Identifier: Apache-2.0

package introspect

import (
	"context"
	"log/slog"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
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
	return put[Logs](ctx, v, logsQuery{node, int(from), min(max(most, 0), maxRecords)})
}

type logsQuery struct {
	Node       banyan.Atom
	From, Most int
}

func (q logsQuery) whom() banyan.Atom             { return q.Node }
func (q logsQuery) at(node banyan.Atom) logsQuery { return logsQuery{node, q.From, q.Most} }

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
	for _, r := range sysmon.Records(slog.Level(q.From), q.Most) {
		l.Rows = append(l.Rows, LogRecord{r.At, s.node.Name(), r.Level.String(), r.Text})
	}
	return l, nil
}
