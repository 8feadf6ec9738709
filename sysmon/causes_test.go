// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/sysmon"
)

// startSleepers returns processes that are in a handler for a time.
func startSleepers(t *testing.T, n *banyan.Node, d time.Duration) (pids []banyan.PID) {
	for range 20 {
		ref := spawn(t, n)
		send(n.Context(t.Context()), t, ref, 1, work{d})
		pids = append(pids, ref.PID())
	}
	<-time.After(500 * time.Millisecond)
	synctest.Wait()
	return pids
}

func TestAlikeProcessesShareOneAlarm(t *testing.T) {
	ill(t, sysmon.Limits{}, func(_ context.Context, n *banyan.Node, m *sysmon.Monitor) {
		startSleepers(t, n, 10*time.Second)
		expect(t, m, 7*time.Second, sysmon.LongHandler)
		if text := m.Alarms()[0].Text; !strings.HasPrefix(text, "20 processes") {
			t.Error(text)
		}
		expect(t, m, 10*time.Second)
	})
}

func TestKilledProcessesNeedAnAge(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		for _, pid := range startSleepers(t, n, 20*time.Second) {
			if err := banyan.SendExit(n.Context(ctx), pid, banyan.ErrKill); err != nil {
				t.Fatal(err)
			}
		}
		expect(t, m, 9*time.Second)
		expect(t, m, 3*time.Second, sysmon.Unkillable)
		if stack := m.Alarms()[0].Evidence; !strings.Contains(stack, "work.Cast") {
			t.Errorf("the evidence is %q", stack)
		}
		expect(t, m, 20*time.Second)
	})
}
