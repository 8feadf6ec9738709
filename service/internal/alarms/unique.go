// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/sysmon"
)

// The alarms about unique indexes.
const (
	duplicateValues  sysmon.Kind = "duplicate values"
	uniqueIncomplete sysmon.Kind = "unique index is incomplete"
)

const (
	// maxIncomplete leaves time for a rolling update and a backfill.
	maxIncomplete     = 5 * time.Minute
	uniquePoll        = 30 * time.Second
	uniquePollTimeout = 20 * time.Second
)

// uniqueWatch polls the unique indexes of one kind. What it reports is stored, so every node that declares an index
// raises its alarms, also after a restart.
type uniqueWatch struct {
	s    *Set
	kind string
	due  time.Time // of the next poll; used only by the monitor

	poller     poller
	incomplete map[string]time.Time // since when, by the name of the index; used only while polling
}

// watchUnique raises the alarms about unique indexes.
func (s *Set) watchUnique() {
	for _, kind := range placeHooks.UniqueKinds(s.placer) {
		w := &uniqueWatch{s: s, kind: kind, incomplete: map[string]time.Time{}}
		s.monitor.AddSource(w.read)
	}
}

func (w *uniqueWatch) read(now time.Time) []sysmon.Reading {
	if !now.Before(w.due) && !w.poller.running.Load() {
		w.due = now.Add(uniquePoll)
		w.poller.start(w.s.node, uniquePollTimeout, func(ctx context.Context) ([]sysmon.Reading, error) {
			return w.poll(ctx, now)
		})
	}
	return w.poller.last()
}

func (w *uniqueWatch) poll(ctx context.Context, now time.Time) ([]sysmon.Reading, error) {
	indexes, err := placeHooks.UniqueIndexes(ctx, w.s.placer, w.kind)
	if err != nil {
		return nil, err
	}
	var list []sysmon.Reading
	for _, x := range indexes {
		if x.Duplicates > 0 {
			list = append(list, duplicatesReading(w.kind, x))
		}
		switch since, known := w.incomplete[x.Name]; {
		case x.Missing == 0:
			delete(w.incomplete, x.Name)
		case !known:
			w.incomplete[x.Name] = now
		case now.Sub(since) >= maxIncomplete:
			list = append(list, incompleteReading(w.kind, x))
		}
	}
	return list, nil
}

func duplicatesReading(kind string, x placehook.UniqueIndex) sysmon.Reading {
	count := fmt.Sprintf("%d values", x.Duplicates)
	if x.Duplicates == 1 {
		count = "1 value"
	}
	if x.More {
		count = "at least " + count
	}
	return sysmon.Reading{Kind: duplicateValues, On: kind + "/" + x.Name, Over: true,
		Text: fmt.Sprintf("unique index %q of %q has %s that several entities share", x.Name, kind, count),
		Advice: fmt.Sprintf(`They were stored while the index was not in effect. "banyan entity duplicates %s" lists them. `+
			"For each value, change or delete all entities but one.", kind)}
}

func incompleteReading(kind string, x placehook.UniqueIndex) sysmon.Reading {
	return sysmon.Reading{Kind: uniqueIncomplete, On: kind + "/" + x.Name, Over: true,
		Text: fmt.Sprintf("unique index %q of %q is complete in %d of %d shards, so no entity can take a value",
			x.Name, kind, x.Shards-x.Missing, x.Shards),
		Advice: fmt.Sprintf(`Finish the update or the rollback, so that all nodes declare the same indexes. `+
			`"banyan entity indexes %s" shows the progress. If there is none, search the logs for "entity cannot be indexed".`, kind)}
}
