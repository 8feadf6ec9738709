// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/sysmon"
)

// Children of several supervisors may have one name, and so one alarm. It leads to one that is beyond the limit.
func TestNamesakes(t *testing.T) {
	ill(t, sysmon.Limits{Queue: 100, Handler: -1, Delay: -1}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		var pids []banyan.PID
		for _, queue := range []int{20, 200, 20} {
			ref, err := banyan.SpawnState(n, &patient{}, friend.Of[banyan.Node]().Supervised(&procinfo.Child{ID: "printer"}))
			if err != nil {
				t.Fatal(err)
			}
			send(ctx, t, ref, queue, work{time.Second})
			pids = append(pids, ref.PID())
		}
		expect(t, m, 2*time.Second, sysmon.LongQueue)
		if a := m.Alarms()[0]; a.PID != pids[1] {
			t.Errorf("it is about %s, not %s: %s", a.PID, pids[1], a.Text)
		}
		expect(t, m, time.Minute, sysmon.LongQueue)
		expect(t, m, 3*time.Minute)
	})
}
