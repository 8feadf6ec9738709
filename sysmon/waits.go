// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/sched"
)

// longWaitTime is how long the longest wait must stay over its limit. A burst of work that the node finishes sooner
// raises no alarm.
const longWaitTime = 2 * time.Second

const longWaitAdvice = "The handlers of that message type need more CPU than the node has, or some of them compute " +
	"and never return, or thousands of them occupy threads. Check the busiest processes in the CPU profile. " +
	"Add CPUs or nodes, or split the work. Only a restart stops a handler that never returns."

// turnWaits is the state of the alarm LongWait.
type turnWaits struct {
	overSince time.Time // the first of the consecutive polls that were over the limit; zero if the last one was not
}

// step takes the scheduler's waits at one poll.
func (w *turnWaits) step(now time.Time, waits sched.Waits, limit time.Duration, node *banyan.Node) []Reading {
	switch {
	case limit <= 0 || waits.Longest < limit:
		w.overSince = time.Time{}
	case w.overSince.IsZero():
		w.overSince = now
	}
	if limit <= 0 || waits.Task == nil || waits.Longest < limit/3 {
		return nil
	}
	// The alarm is about the node, because the process that has waited longest differs at each poll.
	return []Reading{{
		Kind:   LongWait,
		On:     string(node.Name()),
		Over:   !w.overSince.IsZero() && now.Sub(w.overSince) >= longWaitTime-jitter,
		Text:   describeWaits(waits, node),
		Advice: longWaitAdvice,
	}}
}

func describeWaits(waits sched.Waits, node *banyan.Node) string {
	count := fmt.Sprint(waits.Ready, " ready processes are")
	if waits.Ready == 1 {
		count = "1 ready process is"
	}
	precision := time.Millisecond
	if waits.Longest >= time.Second {
		precision = time.Second / 10
	}
	longest := nodeHooks.SampleOf(waits.Task)
	text := fmt.Sprintf("%s waiting for a turn; %s (%s) has waited longest, for %s",
		count, name(&longest), longest.Kind, waits.Longest.Round(precision))
	// The mailbox is empty for a process that waits to start, or to continue after a call.
	if queued := node.Mailbox(longest.PID, 1); len(queued) > 0 {
		text += ", with a message of type " + queued[0].Type
	}
	return text
}
