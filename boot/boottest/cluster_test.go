// SPDX-License-Identifier: Apache-2.0

package boottest_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/boot/boottest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/global"
)

func TestAddDrainPauseAndKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		starts := make(chan error, 10)
		c := boottest.Cluster(t, func(self *banyan.Self) error {
			_, err := global.Start(self.Node())
			starts <- global.Register(self, banyan.Atom("matchmaker"), self.PID())
			return err
		}, banyantest.Nodes("a@sim", "b@sim"))
		registered := func(want error) {
			t.Helper()
			if err := <-starts; !errors.Is(err, want) {
				t.Errorf("registration: %v, want %v", err, want)
			}
		}
		members := func(want ...banyan.Atom) {
			t.Helper()
			<-time.After(10 * time.Second)
			if got := cluster.Nodes(c.Node("b@sim")); !slices.Equal(got, want) {
				t.Errorf("members %v, want %v", got, want)
			}
		}
		registered(nil)
		registered(global.ErrTaken)
		c.Start("c@sim")
		registered(global.ErrTaken)
		members("a@sim", "b@sim", "c@sim")

		c.Drain("a@sim")
		members("b@sim", "c@sim")
		c.Restart("a@sim")
		registered(nil)

		events := banyantest.NewProbe(t, c.Node("b@sim"))
		events.MonitorNodes()
		c.Pause("c@sim", 10*time.Second)
		banyantest.Expect(events, time.Millisecond, func(d banyan.NodeDown) bool { return d.Node == "c@sim" })
		members("a@sim", "b@sim", "c@sim")

		c.Kill("c@sim")
		members("a@sim", "b@sim")
		c.Restart("c@sim")
		registered(global.ErrTaken)
	})
}

// failures records errors instead of failing the test.
type failures struct {
	testing.TB
	reported chan string
}

func (f failures) Errorf(format string, _ ...any) { f.reported <- format }

func TestFailureOfTheProgramFailsTheTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := failures{t, make(chan string, 10)}
		boottest.Cluster(f, func(*banyan.Self) error { return errors.New("no config") }, banyantest.Nodes("a@sim"))
		<-time.After(time.Minute)
		if len(f.reported) != 1 {
			t.Errorf("%d failures, want 1", len(f.reported))
		}
	})
}
