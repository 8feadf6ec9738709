// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package banyan_test

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// A server that is killed between taking a call and saying so does not begin it, and its caller hears that.
func TestKilledBetweenClaimAndHandler(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, ref := spawnLab(t, n)
		reached, gate := make(chan struct{}), make(chan struct{})
		defer pausepoint.Control(func(name string) {
			if name == "serve: call claimed, not yet current" {
				close(reached)
				<-gate
			}
		})()
		begun := false
		ended := make(chan error, 1)
		go func() {
			_, err := banyan.Call(outside(n), ref, ask{func(*banyan.Self) (int, error) { begun = true; return 0, nil }})
			ended <- err
		}()
		<-reached
		_ = banyan.SendExit(outside(n), ref.PID(), banyan.ErrKill)
		close(gate)
		diedWith(t, next(t, ended), banyan.ErrKilled, false)
		if begun {
			t.Error("its handler has begun after its death")
		}
	})
}

// A process that has ended and is still found says that it takes no more messages.
func TestInfoOfWhoEnds(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, ref := spawnLab(t, n)
		reached, gate := make(chan struct{}), make(chan struct{})
		defer pausepoint.Control(func(name string) {
			if name == "end: dead, still found by its number" {
				close(reached)
				<-gate
			}
		})()
		go func() { _ = banyan.SendExit(outside(n), ref.PID(), banyan.ErrKill) }()
		<-reached
		if i, ok := n.Info(ref.PID()); !ok || i.Status != "exiting" {
			t.Errorf("%v, %+v", ok, i)
		}
		close(gate)
	})
}

type breakingLate struct{}

func (breakingLate) Cast(*saving, *banyan.Self) error {
	<-time.After(time.Minute)
	panic("after a minute")
}

// The monitor keeps the coarse clock. While it stands still, what Terminate calls has its whole time all the same.
func TestTerminateWhileTheMonitorStandsStill(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, to := spawnLab(t, n)
		s := &saving{to, make(chan error, 1)}
		ref, err := banyan.SpawnState(n, s)
		if err != nil {
			t.Fatal(err)
		}
		gate := make(chan struct{})
		defer close(gate)
		defer pausepoint.Control(func(name string) {
			if name == "sched: tick counted, token not flagged" {
				<-gate
			}
		})()
		if err := banyan.Cast(outside(n), ref, breakingLate{}); err != nil {
			t.Fatal(err)
		}
		if err := <-s.saved; err != nil {
			t.Error(err)
		}
	})
}
