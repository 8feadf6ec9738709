// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/alarmhook"
	"github.com/banyan-go/banyan/internal/ops"
)

// The alarms about the replicas of the database that a node has.
const (
	noMajority     = "no majority"
	replicaBehind  = "replica is behind"
	lowTolerance   = "fault tolerance is reduced"
	databaseSilent = "database is silent"
)

const (
	// majorityTime is for how long groups may be without a majority before that is an alarm.
	majorityTime = 5 * time.Second
	// toleranceTime is for how long a voter may be missing before that is an alarm. A restart takes less.
	toleranceTime = time.Minute
	// maxBehind is how many entries a replica has yet to carry out when that is one. It is cleared at a tenth.
	maxBehind = 10_000
)

// Replicas knows when all groups could last be used, and what it has read last.
type Replicas struct {
	well  time.Time
	whole time.Time // when the groups last had their full fault tolerance
	last  []alarmhook.Reading
}

// Answered gives the readings for an answer of the database. While that gives none in time, its alarms stay.
func (w *Replicas) Answered(now time.Time, d ops.Database, err error) []alarmhook.Reading {
	switch {
	case errors.Is(err, banyan.ErrTimeout):
		return append(slices.Clip(w.last), alarmhook.Reading{Kind: databaseSilent, Over: true,
			Text:   "the database on this node is not responding",
			Advice: "Check the node's disk and CPU."})
	case err != nil:
		w.last = nil // it was closed, or the alarm about the disk says why
		return nil
	}
	unusable, behind := 0, uint64(0)
	for _, g := range d.Groups {
		behind = max(behind, g.Behind)
		if g.LacksQuorum() {
			unusable++
		}
	}
	w.last = append(w.readings(now, unusable, len(d.Groups), behind), w.tolerance(now, d)...)
	return w.last
}

func (w *Replicas) readings(now time.Time, unusable, groups int, behind uint64) (list []alarmhook.Reading) {
	if unusable == 0 || w.well.IsZero() {
		w.well = now
	}
	if unusable > 0 {
		list = append(list, alarmhook.Reading{Kind: noMajority, Over: now.Sub(w.well) >= majorityTime,
			Text:   fmt.Sprintf("%d of %d database groups are unavailable on this node", unusable, groups),
			Advice: "\"banyan db status\" lists the missing nodes. Start them, or check their CPU and then the network."})
	}
	if behind > maxBehind/10 {
		list = append(list, alarmhook.Reading{Kind: replicaBehind, Over: behind >= maxBehind,
			Text:   fmt.Sprintf("a replica is %d entries behind", behind),
			Advice: "The node cannot keep up with the write rate. Check its disk and CPU."})
	}
	return list
}

// tolerance compares how many failures the groups can take with what they could if all replicas were there.
func (w *Replicas) tolerance(now time.Time, d ops.Database) []alarmhook.Reading {
	reduced := slices.ContainsFunc(d.Groups, func(g ops.DatabaseGroup) bool { return g.Alive < len(g.Voters) })
	if !reduced || w.whole.IsZero() {
		w.whole = now
	}
	if left := d.Tolerates(); reduced && left >= 0 {
		return []alarmhook.Reading{{Kind: lowTolerance, Over: now.Sub(w.whole) >= toleranceTime,
			Text:   fmt.Sprintf("voters are missing: the cluster can take %d more node failures", left),
			Advice: "Start the missing nodes, or add new ones. \"banyan db status\" lists them."}}
	}
	return nil
}
