// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/sysmon"
)

const kindUndeclared sysmon.Kind = "kind is not declared"

const (
	// kindsSettle lets a node that has just joined start its kinds.
	kindsSettle = 15 * time.Second
	// kindsRecheck is the pause while the alarm is raised, and after a failed check. It also bounds a check.
	kindsRecheck = time.Minute
)

// kindWatch looks for stored entities that no node declares. Only a node that joins or exits can cause that, so a
// cluster without changes reads nothing.
type kindWatch struct {
	s *Set

	// Only the monitor uses these.
	members []uint64  // their instances, in order
	due     time.Time // of the next check

	poller poller
	clean  atomic.Bool // the last check has found nothing, with the current members
}

func (s *Set) watchKinds() {
	w := &kindWatch{s: s}
	s.monitor.AddSource(w.read)
}

func (w *kindWatch) read(now time.Time) []sysmon.Reading {
	if w.poller.running.Load() {
		return w.poller.last()
	}
	if members := w.currentMembers(); !slices.Equal(members, w.members) {
		w.members = members
		// A check that is pending is not postponed, or constant changes would prevent it.
		if settled := now.Add(kindsSettle); w.clean.Swap(false) || w.due.IsZero() || settled.Before(w.due) {
			w.due = settled
		}
	}
	if !w.clean.Load() && !now.Before(w.due) {
		w.due = now.Add(kindsRecheck)
		w.poller.start(w.s.node, kindsRecheck, w.check)
	}
	return w.poller.last()
}

func (w *kindWatch) currentMembers() (instances []uint64) {
	for m := range w.s.cluster.Members() {
		if !m.State.Over() {
			instances = append(instances, m.Instance)
		}
	}
	slices.Sort(instances)
	return instances
}

func (w *kindWatch) check(ctx context.Context) ([]sysmon.Reading, error) {
	kinds, err := placeHooks.UndeclaredKinds(ctx, w.s.placer)
	if err != nil {
		return nil, err
	}
	var list []sysmon.Reading
	for _, kind := range kinds {
		list = append(list, sysmon.Reading{Kind: kindUndeclared, On: kind, Over: true,
			Text: fmt.Sprintf("the kind %q has stored entities, but no running node declares it", kind),
			Advice: "If it was renamed, its keys read as absent under the new name: deploy the old name again. The data " +
				"is intact. To delete it, declare the kind with place.ExpireAfter until it has no keys. To keep it, declare " +
				"place.Retire."})
	}
	w.clean.Store(len(list) == 0)
	return list, nil
}
