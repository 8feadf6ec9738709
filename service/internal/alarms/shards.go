// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan/sysmon"
)

const shardsMissing sysmon.Kind = "shards are not running"

const (
	// missingTime exceeds a failover, a move and the start of a node.
	missingTime = 15 * time.Second
	shardsPoll  = 3 * time.Second
)

// shardWatch remembers since when each shard has run nowhere.
type shardWatch struct {
	since map[string]time.Time
}

func (s *Set) watchShards() {
	var w shardWatch
	var polled time.Time
	var readings []sysmon.Reading
	s.monitor.AddSource(func(now time.Time) []sysmon.Reading {
		if now.Sub(polled) >= shardsPoll {
			polled = now
			readings = w.readings(now, placeHooks.MissingShards(s.placer))
		}
		return readings
	})
}

func (w *shardWatch) readings(now time.Time, missing []string) []sysmon.Reading {
	since := make(map[string]time.Time, len(missing))
	var overdue []string
	for _, name := range missing {
		first, known := w.since[name]
		if !known {
			first = now
		}
		since[name] = first
		if now.Sub(first) >= missingTime {
			overdue = append(overdue, name)
		}
	}
	w.since = since
	if len(overdue) == 0 {
		return nil
	}
	return []sysmon.Reading{{Kind: shardsMissing, On: "placement", Over: true,
		Text:   fmt.Sprintf("%d shards have run on no node for %v or more, such as %s", len(overdue), missingTime, overdue[0]),
		Advice: `Calls to their keys time out. "banyan place explain" with the name of a shard says why it has no node.`}}
}
