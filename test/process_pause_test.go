// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package banyan_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// standing lets the first goroutine that comes to a point stand still there, until goOn is called.
func standing(t *testing.T, point string) (at <-chan struct{}, goOn func()) {
	t.Helper()
	reached, gate := make(chan struct{}), make(chan struct{})
	var once atomic.Bool
	t.Cleanup(pausepoint.Control(func(name string) {
		if name == point && !once.Swap(true) {
			close(reached)
			<-gate
		}
	}))
	return reached, func() { close(gate) }
}

// A plain process that is killed before it has begun never does: others have heard of its end.
func TestKilledPlainProcessDoesNotBegin(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		at, goOn := standing(t, "plain process: has its token, not begun")
		began := false
		pid, err := banyan.Go(n, func(*banyan.Self) error { began = true; return nil })
		if err != nil {
			t.Fatal(err)
		}
		<-at
		_ = banyan.SendExit(outside(n), pid, banyan.ErrKill)
		goOn()
		synctest.Wait()
		if began || len(n.Stuck()) > 0 {
			t.Errorf("began: %v, stuck: %v", began, n.Stuck())
		}
	})
}

// A process that is killed while it sets up a monitor leaves nothing with the one that it meant.
func TestKilledWhileItMonitors(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, a := spawnLab(t, n)
		_, b := spawnLab(t, n)
		at, goOn := standing(t, "monitor: known here, not yet there")
		later(t, n, a, func(self *banyan.Self) error { self.Monitor(b.PID()); return nil })
		<-at
		_ = banyan.SendExit(outside(n), a.PID(), banyan.ErrKill)
		goOn()
		synctest.Wait()
		if i, _ := n.Info(b.PID()); i.Watched != 0 {
			t.Errorf("%d dead processes watch it", i.Watched)
		}
	})
}

// A process that has started in time is not killed for being late, however long its spawner takes to go on.
func TestStartedInTimeLives(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		at, goOn := standing(t, "spawn: started, its time-out still runs")
		spawned := make(chan labRef, 1)
		go func() {
			ref, err := banyan.Spawn(n, func(context.Context, *banyan.Self) (*lab, error) { return newLab(), nil }, banyan.StartTimeout(time.Second))
			if err != nil {
				t.Error(err)
			}
			spawned <- ref
		}()
		<-at
		<-time.After(time.Minute)
		goOn()
		alive(t, n, (<-spawned).PID())
	})
}

// A constructor that fails while its start timeout is killing it is reported once.
func TestStartFailsDuringTimeoutKill(t *testing.T) {
	got := logged(t, func(t *testing.T, n *banyan.Node) {
		at, resume := standing(t, "kill: begun, not yet dead")
		fail := make(chan struct{})
		go func() {
			<-at
			close(fail)
			<-time.After(time.Second)
			resume()
		}()
		start := func(context.Context, *banyan.Self) (*lab, error) { <-fail; return nil, errBoom }
		if _, err := banyan.Spawn(n, start, banyan.StartTimeout(time.Second)); err == nil {
			t.Error("the process started")
		}
		<-time.After(time.Minute)
	})
	if len(got) != 1 {
		t.Errorf("got %d records, want 1: %v", len(got), got)
	}
}
