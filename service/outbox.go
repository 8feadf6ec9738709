// SPDX-License-Identifier: Apache-2.0

package service

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

// The alarms about posts and jobs.
const (
	deadLetters sysmon.Kind = "dead letters"
	postWaiting sysmon.Kind = "post is waiting"
)

const (
	maxPostWait = time.Minute
	// maxDeadCount is where place.OutboxStats stops counting.
	maxDeadCount = 1000
)

// watchOutbox raises these alarms while the service runs.
func (s *Service) watchOutbox(m *sysmon.Monitor) {
	p := s.Placer
	m.AddSource(func(time.Time) []sysmon.Reading { return outboxReadings(p.Outbox()) })
}

func outboxReadings(o place.OutboxStats) (list []sysmon.Reading) {
	if o.DeadLetters > 0 {
		text := fmt.Sprintf("the cluster has %d dead letters", o.DeadLetters)
		if o.DeadLetters == 1 {
			text = "the cluster has 1 dead letter"
		} else if o.DeadLetters >= maxDeadCount {
			text += " or more"
		}
		list = append(list, sysmon.Reading{Kind: deadLetters, On: "outbox", Over: true, Text: text,
			Advice: `These posts or jobs failed on every attempt. "banyan dead ls" shows the errors. ` +
				`Fix the cause, then run "banyan dead retry" or "banyan dead discard".`})
	}
	if o.Oldest > maxPostWait {
		list = append(list, sysmon.Reading{Kind: postWaiting, On: "outbox", Over: true,
			Text: fmt.Sprintf("a post has been waiting for %v (%d pending on this node)", o.Oldest.Round(time.Second), o.Posts),
			Advice: "Its receiver is unavailable or keeps failing, and later posts from the same sender to it wait too. " +
				`Check "banyan logs" and "banyan node ls".`})
	}
	return list
}
