// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/sysmon"
)

// full is a process that takes no message, and has no room for another.
func full(ctx context.Context, t *testing.T, n *banyan.Node) banyan.PID {
	t.Helper()
	pid, err := banyan.Go(n, func(self *banyan.Self) error {
		_, _ = self.Receive(self, banyan.OfType[wait]()) // it ends with the node
		return nil
	}, banyan.Mailbox(banyan.Limits{Messages: 1}))
	for err == nil {
		err = banyan.Send(ctx, pid, "paper")
	}
	if !errors.Is(err, banyan.ErrMailboxFull) {
		t.Fatal(err)
	}
	return pid
}

// What was refused before the monitor started is over.
func TestRefusedLongAgo(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		m.Stop()
		full(ctx, t, n)
		<-time.After(time.Hour)
		expect(t, sysmon.Start(n), 2*time.Second)
	})
}

// An event that a subscriber has no room for raises no alarm: its events would raise the next one, for ever.
func TestFullSubscriber(t *testing.T) {
	ill(t, sysmon.Limits{}, func(ctx context.Context, n *banyan.Node, m *sysmon.Monitor) {
		m.Subscribe(full(ctx, t, n))
		expect(t, m, 2*time.Second, sysmon.Refused)
		expect(t, m, time.Minute)
		if events := m.Recent(100); len(events) != 2 {
			t.Errorf("%d events", len(events))
		}
	})
}

func TestDroppedCastRaisesAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		protocol.Pretend(sim.Node("a@sim"), protocol.FlowControl-1) // like an Erlang node, it cannot be refused
		pid := full(sim.Node("b@sim").Context(t.Context()), t, sim.Node("b@sim"))
		m := sysmon.Start(sim.Node("b@sim"))
		expect(t, m, 2*time.Second)
		if err := banyan.Send(sim.Node("a@sim").Context(t.Context()), pid, "paper"); err != nil {
			t.Fatal(err)
		}
		if kinds := after(m, time.Second); !slices.Contains(kinds, sysmon.Dropped) {
			t.Errorf("alarms: %v", kinds)
		}
	})
}
