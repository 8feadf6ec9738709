// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/alarmhook"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// source is a function of AddSource. It runs beside the monitor, one call at a time, so that it can neither stop nor
// end it.
type source struct {
	read func(now time.Time) []Reading

	done   <-chan *guard.Panic // of the call that runs; nil if none does
	began  time.Time
	result []Reading // that call's, until it is done
	last   []Reading // of the last call that returned
	failed *guard.Panic
}

const (
	sourceWait  = every / 10       // how long a look waits for its sources
	sourceStuck = 10 * time.Second // then one that has not returned is an alarm
)

// databaseSources returns the sources of the database that runs on the node, if any.
func (m *Monitor) databaseSources() []*source {
	d := nodelocal.Get[*alarmhook.Database](m.node)
	if d != m.database {
		m.database, m.ofDatabase = d, nil
		if d != nil {
			m.ofDatabase = []*source{databaseSource(d.Local), databaseSource(d.Replicas)}
		}
	}
	return m.ofDatabase
}

func databaseSource(read func(time.Time) []alarmhook.Reading) *source {
	return &source{read: func(now time.Time) []Reading { return fromHook(read(now)) }}
}

// rosterSources returns the source of the node's rosters, if it has any.
func (m *Monitor) rosterSources() []*source {
	if read := nodelocal.Get[alarmhook.Rosters](m.node); read != nil && m.ofRosters == nil {
		m.ofRosters = []*source{{read: func(time.Time) []Reading { return fromHook(read()) }}}
	}
	return m.ofRosters
}

func fromHook(readings []alarmhook.Reading) (list []Reading) {
	for _, r := range readings {
		list = append(list, Reading{Kind: Kind(r.Kind), On: cmp.Or(r.On, "database"), Text: r.Text, Advice: r.Advice, Over: r.Over})
	}
	return list
}

// readSources asks all at once. Of one that is late or fails, what it said last still counts.
func readSources(sources []*source, now time.Time) (list []Reading) {
	for _, s := range sources {
		if s.done == nil {
			s.began, s.done = now, guard.Go(func() { s.result = slices.Clone(s.read(now)) })
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), sourceWait)
	defer cancel()
	for i, s := range sources {
		s.await(ctx.Done())
		list = append(list, s.last...)
		r := Reading{Kind: SourceFailed, On: fmt.Sprint("source ", i+1), Over: true,
			Advice: "This function was registered with AddSource. Its alarms keep their last state until it recovers."}
		switch p := s.failed; {
		case s.done != nil && now.Sub(s.began) >= sourceStuck:
			r.Text = fmt.Sprintf("alarm %s has not returned for %s", r.On, now.Sub(s.began).Round(time.Second))
		case p != nil:
			r.Text, r.evidence = r.On+" panicked while reporting alarms: "+p.Value, func() string { return p.Stack }
		default:
			continue
		}
		list = append(list, r)
	}
	return list
}

// await takes the result of the call that runs, if it is there or comes in time.
func (s *source) await(late <-chan struct{}) {
	if len(s.done) > 0 {
		late = nil
	}
	select {
	case s.failed = <-s.done:
		s.done, s.last = nil, s.result
	case <-late:
	}
}
