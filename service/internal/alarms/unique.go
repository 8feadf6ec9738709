// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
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

	polling    atomic.Bool
	incomplete map[string]time.Time             // since when, by the name of the index; used only while polling
	readings   atomic.Pointer[[]sysmon.Reading] // of the last poll that succeeded: a failed one clears no alarm
}

// watchUnique raises the alarms about unique indexes.
func (s *Set) watchUnique() {
	for _, kind := range placeHooks.UniqueKinds(s.placer) {
		w := &uniqueWatch{s: s, kind: kind, incomplete: map[string]time.Time{}}
		w.readings.Store(new([]sysmon.Reading))
		s.monitor.AddSource(w.read)
	}
}

// read polls in the background, because the monitor's other sources must not wait for the database.
func (w *uniqueWatch) read(now time.Time) []sysmon.Reading {
	if !now.Before(w.due) && w.polling.CompareAndSwap(false, true) {
		w.due = now.Add(uniquePoll)
		poll := func(self *banyan.Self) error {
			w.poll(self.Context(), now)
			return nil
		}
		if _, err := banyan.Go(w.s.node, poll); err != nil {
			w.polling.Store(false)
		}
	}
	return *w.readings.Load()
}

func (w *uniqueWatch) poll(ctx context.Context, now time.Time) {
	defer w.polling.Store(false)
	ctx, cancel := context.WithTimeout(ctx, uniquePollTimeout)
	defer cancel()
	indexes, err := placeHooks.UniqueIndexes(ctx, w.s.placer, w.kind)
	if err != nil { // the database has alarms of its own
		return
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
	w.readings.Store(&list)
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
