// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

var (
	readyProcesses = desc("processes_ready", "Processes that have work, and wait for their turn to run.")
	turnWaitMax    = desc("turn_wait_max_seconds", "The longest current wait of a ready process for its turn.")
	turnWaitTotal  = desc("turn_wait_seconds_total", "Time that ready processes have waited for their turns.")
)

func (c *collector) turns(out sink) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Under the lock, so that concurrent scrapes add their totals in order.
	waits := friend.Of[banyan.Node]().Waits(c.node)
	out.gauge(readyProcesses, float64(waits.Ready))
	out.gauge(turnWaitMax, waits.Longest.Seconds())
	out <- prometheus.MustNewConstMetric(turnWaitTotal, prometheus.CounterValue, c.waited.advance(waits.Total))
}

// waitCounter extends the scheduler's total wait, which wraps around after a day if 100,000 processes wait.
type waitCounter struct {
	last    time.Duration
	seconds float64
}

// advance takes the current total, and returns the counter's value.
func (w *waitCounter) advance(total time.Duration) float64 {
	w.seconds += float64(uint64(total-w.last)) / float64(time.Second)
	w.last = total
	return w.seconds
}
