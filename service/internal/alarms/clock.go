// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"time"

	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/sysmon"
)

const wrongClock sysmon.Kind = "clock is wrong"

// watchClock raises an alarm while this node is excluded for its clock, or has paused expiry.
func (s *Set) watchClock() {
	clock := wallclock.Of(s.node)
	s.monitor.AddSource(func(time.Time) []sysmon.Reading { return clockReadings(clock.Setting()) })
}

func clockReadings(c *wallclock.Setting) []sysmon.Reading {
	if c == nil || c.Problem == "" {
		return nil
	}
	effect := "expiry is paused: "
	if c.Excluded {
		effect = "the node takes no work: "
	}
	return []sysmon.Reading{{Kind: wrongClock, On: "clock", Over: true, Text: effect + c.Problem,
		Advice: "Check the time service of the machines. The node resumes automatically when the clocks agree."}}
}
