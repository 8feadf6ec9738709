// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"context"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/sysmon"
)

// A reader that never catches up still ends with its context.
func TestEventsEndInAFlood(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, _ *banyan.Node, m *sysmon.Monitor) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		events, read := m.Events(ctx), 0
		m.Note(sysmon.Event{What: sysmon.Action})
		for range events {
			read++
			if read > 10 {
				t.Fatal("it goes on after its context has ended")
			}
			cancel()
			m.Note(sysmon.Event{What: sysmon.Action})
		}
	})
}
