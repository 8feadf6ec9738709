// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package banyan_test

import (
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// A call gets its full timeout even if the scheduler's monitor, which advances the coarse clock, is stalled.
func TestTimeoutWhileMonitorIsStalled(t *testing.T) {
	const timeout = 2 * time.Second
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, ref := spawnLab(t, n)
		release := make(chan struct{})
		defer close(release)
		defer pausepoint.Control(func(name string) {
			if name == "sched: tick counted, token not flagged" {
				<-release
			}
		})()
		blocked := ask{func(*banyan.Self) (int, error) {
			<-release
			return 0, nil
		}}
		// The monitor reaches its pause point only while a turn is running.
		go func() { _, _ = banyan.Call(outside(n), ref, blocked) }()
		<-time.After(time.Minute)

		for attempt := range 3 {
			start := time.Now()
			_, err := banyan.Call(outside(n), ref, blocked, banyan.Timeout(timeout))
			waited := time.Since(start)
			if !errors.Is(err, banyan.ErrTimeout) || waited != timeout {
				t.Errorf("attempt %d returned %v after %v, want a timeout after %v", attempt, err, waited, timeout)
			}
		}
	})
}
