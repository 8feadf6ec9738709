// SPDX-License-Identifier: Apache-2.0

package global_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/global"
)

func hiddenSim(t *testing.T, opts ...banyantest.ClusterOption) *banyantest.Sim {
	c := banyantest.Cluster(t, append(opts, banyantest.Nodes("a@sim", "b@sim", "c@sim"))...)
	c.Connect()
	return c
}

func startOn(t *testing.T, n *banyan.Node) banyan.PID {
	t.Helper()
	pid, err := global.Start(n)
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

func claim(t *testing.T, n *banyan.Node, name atom) error {
	return global.Register(n.Context(t.Context()), name, banyantest.NewProbe(t, n).PID())
}

func TestHiddenNodesShareNamesFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hiddenSim(t)
		for i, want := range []error{nil, global.ErrTaken, global.ErrTaken} {
			n := c.Node([]string{"a@sim", "b@sim", "c@sim"}[i])
			startOn(t, n)
			if err := claim(t, n, "x"); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", n.Name(), err, want)
			}
		}
		c.Kill("a@sim")
		<-time.After(time.Second)
		if err := claim(t, c.Node("c@sim"), "x"); err != nil {
			t.Errorf("after the holder's node died: %v", err)
		}
	})
}

func TestHiddenNodesThatStartTogetherGrantANameOnce(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			c, results := hiddenSim(t, banyantest.Seed(seed)), make(chan error)
			for _, name := range []string{"a@sim", "b@sim", "c@sim"} {
				n := c.Node(name)
				pid := banyantest.NewProbe(t, n).PID()
				go func() {
					_, err := global.Start(n)
					results <- errors.Join(err, global.Register(n.Context(t.Context()), atom("x"), pid))
				}()
			}
			got := []error{<-results, <-results, <-results}
			granted := slices.DeleteFunc(slices.Clone(got), func(err error) bool { return errors.Is(err, global.ErrTaken) })
			if !slices.Equal(granted, []error{nil}) {
				t.Errorf("seed %d: %v", seed, got)
			}
		})
	}
}

// The other nodes are one without global, one with a name server that never answers a hidden node, as in older builds,
// and a visible one.
func TestHiddenNodesLeaveOthersAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hiddenSim(t, banyantest.DistConfig(func(d *dist.Config) { d.Visible = d.Listen == "visible@sim:0" }))
		old := banyantest.NewProbe(t, c.Start("old@sim"), banyan.Name("global_name_server"))
		visible := c.Start("visible@sim")
		startOn(t, visible)
		c.Connect("a@sim", "b@sim", "old@sim")
		c.Connect("a@sim", "visible@sim")
		startOn(t, c.Node("a@sim"))
		startOn(t, c.Node("b@sim"))
		if err := errors.Join(claim(t, c.Node("a@sim"), "x"), claim(t, visible, "x")); err != nil {
			t.Error(err)
		}
		if err := claim(t, c.Node("b@sim"), "x"); !errors.Is(err, global.ErrTaken) {
			t.Errorf("the second registration: %v", err)
		}
		old.ExpectNothing(3 * time.Minute)
		if got := visible.Nodes(); !slices.Equal(got, []atom{"a@sim"}) {
			t.Errorf("the visible node is connected to %v", got)
		}
	})
}

func TestHiddenServerRestartsWithoutADisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hiddenSim(t)
		a, b := c.Node("a@sim"), c.Node("b@sim")
		events := banyantest.NewProbe(t, a)
		events.MonitorNodes()
		startOn(t, a)
		startOn(t, c.Node("c@sim"))
		server := startOn(t, b)
		if err := errors.Join(claim(t, a, "x"), banyan.SendExit(b.Context(t.Context()), server, banyan.ErrKill)); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if err := claim(t, a, "y"); err != nil {
			t.Fatal(err)
		}
		startOn(t, b)
		for _, name := range []atom{"x", "y"} {
			if err := claim(t, b, name); !errors.Is(err, global.ErrTaken) {
				t.Errorf("%s: %v", name, err)
			}
		}
		banyantest.ExpectNo[banyan.NodeDown](events, 5*time.Minute)
	})
}

func TestHiddenNodesShareLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hiddenSim(t)
		a, b := c.Node("a@sim"), c.Node("b@sim")
		startOn(t, a)
		startOn(t, b)
		id := global.ID{Resource: "stock"}
		err := global.Trans(a.Context(t.Context()), id, func() error {
			return global.Trans(b.Context(t.Context()), id, func() error { return nil }, global.Retries(0))
		})
		if !errors.Is(err, global.ErrLocked) {
			t.Errorf("the second lock: %v", err)
		}
	})
}
