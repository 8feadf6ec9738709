// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/introspect/storage"
	"github.com/banyan-go/banyan/sysmon"
)

// The alarms about the replicas of the database that a node has.
const (
	noMajority     sysmon.Kind = "no majority"
	replicaBehind  sysmon.Kind = "replica is behind"
	databaseSilent sysmon.Kind = "database is silent"
)

const (
	// majorityTime is for how long groups may be without a majority before that is an alarm.
	majorityTime = 5 * time.Second
	// maxBehind is how many entries a replica has yet to carry out when that is one. It is cleared at a tenth.
	maxBehind = 10_000
)

// watchReplicas has these alarms set while the service runs.
func (s *Service) watchReplicas(m *sysmon.Monitor) {
	var w replicaWatch
	m.AddSource(func(now time.Time) []sysmon.Reading {
		if !s.ready.Load() {
			return nil
		}
		d, err := storage.New(s.Node).Replicas(context.Background(), "")
		return w.answered(now, d, err)
	})
}

// replicaWatch knows when all groups could last be used, and what it has read last.
type replicaWatch struct {
	well time.Time
	last []sysmon.Reading
}

// answered gives the readings for an answer of the database. While that gives none in time, its alarms stay.
func (w *replicaWatch) answered(now time.Time, d introspect.Database, err error) []sysmon.Reading {
	switch {
	case errors.Is(err, banyan.ErrTimeout):
		return append(slices.Clip(w.last), sysmon.Reading{Kind: databaseSilent, On: "database", Over: true,
			Text:   "this node's part of the database gives no answer in time",
			Advice: "Look at the node's disk and its processors."})
	case err != nil:
		w.last = nil // it was closed, or the alarm about the disk says why
		return nil
	}
	unusable, behind := 0, uint64(0)
	for _, g := range d.Groups {
		if behind = max(behind, g.Behind); len(g.Voters) > 0 && g.Alive*2 <= len(g.Voters) {
			unusable++
		}
	}
	w.last = w.readings(now, unusable, len(d.Groups), behind)
	return w.last
}

func (w *replicaWatch) readings(now time.Time, unusable, groups int, behind uint64) (list []sysmon.Reading) {
	if unusable == 0 || w.well.IsZero() {
		w.well = now
	}
	if unusable > 0 {
		list = append(list, sysmon.Reading{Kind: noMajority, On: "database", Over: now.Sub(w.well) >= majorityTime,
			Text:   fmt.Sprintf("%d of %d groups of the database can neither be read nor written here", unusable, groups),
			Advice: "Start the nodes that are missing, or mend the network: \"banyan db status\" lists them."})
	}
	if behind > maxBehind/10 {
		list = append(list, sysmon.Reading{Kind: replicaBehind, On: "database", Over: behind >= maxBehind,
			Text:   fmt.Sprintf("a replica has yet to carry out %d entries", behind),
			Advice: "More is written than this node takes: look at its disk and its processors."})
	}
	return list
}
