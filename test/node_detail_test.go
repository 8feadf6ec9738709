// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
)

func TestProcessDetail(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, a := spawnLab(t, n)
		_, b := spawnLab(t, n, banyan.Name("b"))
		in(t, n, a, func(self *banyan.Self) {
			self.Monitor(b.PID())
			self.MonitorName("b", "")
		})
		d, ok := friend.Of[banyan.Node]().Detail(n, a.PID())
		if !ok || len(d.Watches) != 2 || len(d.WatchedBy) != 0 || !d.GroupLeader.IsZero() ||
			!slices.Contains(d.Watches, procinfo.Watch{PID: b.PID()}) || !slices.Contains(d.Watches, procinfo.Watch{Name: "b", Node: n.Name()}) {
			t.Errorf("%+v %v", d, ok)
		}
		d, ok = friend.Of[banyan.Node]().Detail(n, b.PID())
		if !ok || !slices.Equal(d.WatchedBy, []banyan.PID{a.PID(), a.PID()}) {
			t.Errorf("%+v %v", d, ok)
		}
		if _, ok := friend.Of[banyan.Node]().Detail(n, banyan.PID{Node: n.Name(), ID: 1}); ok {
			t.Error("a process that is not there")
		}
	})
}

func TestTimersOfAProcess(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, a := spawnLab(t, n)
		in(t, n, a, func(self *banyan.Self) {
			self.SendAfter(time.Hour, "tea")
			self.Every(time.Minute, 7)
		})
		d, _ := friend.Of[banyan.Node]().Detail(n, a.PID())
		slices.SortFunc(d.Timers, func(a, b procinfo.TimerInfo) int { return cmp.Compare(a.In, b.In) })
		if len(d.Timers) != 2 || d.Timers[0].Every != time.Minute || d.Timers[0].Message != "int" || d.Timers[1].Message != "string" ||
			d.Timers[1].In < time.Hour-time.Second || d.Timers[1].In > time.Hour+time.Second {
			t.Errorf("%+v", d.Timers)
		}
	})
}
