// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/sysmon"
)

// Events is the result of [View.Events]. It covers the nodes that run a [sysmon.Monitor].
type Events struct {
	Alarms []sysmon.Alarm // the oldest first
	Rows   []sysmon.Event // the newest first
	// Unwatched lists the nodes that have no monitor, and Silent those that did not respond.
	Unwatched []banyan.Atom
	Silent    []Failure
}

// maxEvents bounds an answer.
const maxEvents = 500

// Events returns the active alarms and the latest events of a node, or of all nodes if node is "". most limits the
// number of events, and is capped at 500.
func (v View) Events(ctx context.Context, node banyan.Atom, most int) (Events, error) {
	return put[Events](ctx, v, eventsQuery{node, min(max(most, 0), maxEvents)})
}

type eventsQuery struct {
	Node banyan.Atom
	Most int
}

func (q eventsQuery) whom() banyan.Atom               { return q.Node }
func (q eventsQuery) at(node banyan.Atom) eventsQuery { return eventsQuery{node, q.Most} }

// Call answers.
func (q eventsQuery) Call(s *inspector, self *banyan.Self) (Events, error) {
	return answer(s, self, q, func(parts []part[Events]) (all Events) {
		for _, p := range parts {
			all.Alarms = append(all.Alarms, p.value.Alarms...)
			all.Rows = append(all.Rows, p.value.Rows...)
			all.Unwatched = append(all.Unwatched, p.value.Unwatched...)
		}
		coldsort.Stable(all.Alarms, func(a, b sysmon.Alarm) int { return a.Since.Compare(b.Since) })
		oneEach(&all.Alarms)
		coldsort.Stable(all.Rows, func(a, b sysmon.Event) int { return b.At.Compare(a.At) })
		all.Rows = all.Rows[:min(len(all.Rows), q.Most)]
		all.Silent = failures(parts)
		return all
	})
}

func (q eventsQuery) here(_ context.Context, s *inspector) (e Events, err error) {
	m := sysmon.Of(s.node)
	if m == nil {
		e.Unwatched = []banyan.Atom{s.node.Name()}
		return e, nil
	}
	e.Alarms, e.Rows = alarmsOf(m), m.Recent(q.Most)
	for i := range e.Rows {
		r := &e.Rows[i]
		r.On, r.Text, r.Evidence = clip.Prefix(r.On, maxName), clip.Prefix(r.Text, maxSentence), clip.Prefix(r.Evidence, maxStack)
	}
	slices.Reverse(e.Rows)
	return e, nil
}
