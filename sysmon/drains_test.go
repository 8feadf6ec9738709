// SPDX-License-Identifier: Apache-2.0

package sysmon_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/sysmon"
)

// A node without work drains in a fraction of the time between two looks.
func TestQuickDrainIsNoLoss(t *testing.T) {
	for _, test := range []struct {
		name  string
		says  []bool // the arguments of SetDraining before each disconnection
		flaps bool
	}{
		{"drained", []bool{true}, false},
		{"undrained", []bool{true, false}, true},
		{"unannounced", nil, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
				a, b := sim.Node("a@sim"), sim.Node("b@sim")
				m := sysmon.Start(a)
				<-time.After(200 * time.Millisecond) // so that no look falls into a drain
				for range 2 {
					if err := b.Connect(t.Context(), a.Name()); err != nil {
						t.Fatal(err)
					}
					<-time.After(3 * time.Second)
					disconnect(b, a.Name(), test.says)
					<-time.After(1700 * time.Millisecond)
				}
				alarms := after(m, 0)
				if slices.Contains(alarms, sysmon.Flapping) != test.flaps {
					t.Errorf("alarms = %q, want a flapping link: %v", alarms, test.flaps)
				}
			})
		})
	}
}

// disconnect takes 300 ms, as the drain of an idle node does.
func disconnect(n *banyan.Node, peer banyan.Atom, says []bool) {
	for _, draining := range says {
		n.SetDraining(draining)
	}
	<-time.After(300 * time.Millisecond)
	n.Disconnect(peer)
	n.SetDraining(false)
}
