// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
)

const consumerBehind sysmon.Kind = "consumer is behind"

const (
	maxConsumerLag = 5 * time.Minute
	// consumerPollTimeout is below the monitor's interval of one second.
	consumerPollTimeout = 500 * time.Millisecond
)

// WatchConsumers raises an alarm for each consumer of a log that lags by more than limit on this node.
func (s *Set) WatchConsumers(limit time.Duration) {
	node := s.node
	var last []sysmon.Reading // a failed poll does not clear an alarm
	var none bool             // consumers are declared at startup
	s.monitor.AddSource(func(time.Time) []sysmon.Reading {
		if none {
			return nil
		}
		ctx, cancel := context.WithTimeout(node.Context(context.Background()), consumerPollTimeout)
		defer cancel()
		if list, err := ops.PlaceAt(node.Name()).Consumers(ctx); err == nil {
			last, none = consumerReadings(list, limit), len(list) == 0
		}
		return last
	})
}

func consumerReadings(consumers []ops.ConsumerStats, limit time.Duration) (list []sysmon.Reading) {
	for _, c := range consumers {
		if c.Lag <= limit {
			continue
		}
		r := sysmon.Reading{Kind: consumerBehind, On: c.Kind + "/" + c.Log + "/" + c.Name, Over: true,
			Text: fmt.Sprintf("consumer %q of log %q of %q is %v behind", c.Name, c.Log, c.Kind, c.Lag.Round(time.Second)),
			Advice: "It is slower than entries are appended, or is new and reads the old entries first. " +
				`"banyan entity consumers" shows whether it is catching up.`}
		switch {
		case c.Paused:
			r.Text += "; it is paused"
			r.Advice = fmt.Sprintf(`Resume it with "banyan job resume consumer/%s", or with --all.`, c.Name)
		case c.Held > 0:
			r.Text += fmt.Sprintf("; %d of its keys wait behind an entry that has failed: %.300s", c.Held, c.Error)
			r.Advice = `Fix the cause of the error. "banyan dead ls" lists the entries that keep failing, ` +
				`and "banyan dead discard" skips one.`
		case c.Error != "":
			r.Text += fmt.Sprintf("; its last batch failed: %.300s", c.Error)
			r.Advice = "The batch is retried until it succeeds, and later entries wait. Fix the cause of the error."
		}
		list = append(list, r)
	}
	return list
}
