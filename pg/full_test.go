// SPDX-License-Identifier: Apache-2.0

package pg_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/supervisor"
)

// A scope whose mailbox is full of other things for a while sees the same as the others afterwards, whenever that was.
func TestFullMailbox(t *testing.T) {
	t.Run("refused", func(t *testing.T) { testFullMailbox(t, protocol.Version) })
	t.Run("dropped", func(t *testing.T) { testFullMailbox(t, protocol.FlowControl-1) })
}

func testFullMailbox(t *testing.T, version int) {
	for _, begins := range []time.Duration{time.Second, 9950 * time.Millisecond, 9990 * time.Millisecond, 10 * time.Second} {
		t.Run(begins.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
				a, b := c.Node("a@sim"), c.Node("b@sim")
				protocol.Pretend(a, version)
				actx, bctx := start(t, a, pg.Default), b.Context(t.Context())
				small := func(parent *banyan.Self, opts ...banyan.SpawnOption) (banyan.PID, error) {
					return pg.Default.Launch(parent, append(opts, banyan.Mailbox(banyan.Limits{Messages: 16}))...)
				}
				if _, err := supervisor.New("top", supervisor.OneForOne, supervisor.Spec{ID: "pg", Start: small}).Start(b); err != nil {
					t.Fatal(err)
				}
				c.Connect()
				<-time.After(begins)
				scope, _ := b.Whereis("pg")
				far, near := banyantest.NewProbe(t, b), banyantest.NewProbe(t, a)
				refuses := version >= protocol.FlowControl
				if refuses { // or else the notice would be lifted within a millisecond
					if err := banyan.Suspend(bctx, scope); err != nil {
						t.Fatal(err)
					}
				}
				for range 1000 { // most find no room
					_ = banyan.Send(banyan.NoWait(actx), scope, "junk")
				}
				for i := range 50 { // a goes on believing that there is none
					if err := pg.Default.Join(actx, fmt.Sprint(i), near.PID()); err != nil {
						t.Fatal(err)
					}
					<-time.After(4 * time.Millisecond)
				}
				if refuses {
					if err := banyan.Resume(bctx, scope); err != nil {
						t.Fatal(err)
					}
				}
				if a.Stats().Overflows+b.Stats().Overflows == 0 {
					t.Fatal("the mailbox was never full")
				}
				<-time.After(time.Minute)
				if err := pg.Default.Join(bctx, "far", far.PID()); err != nil {
					t.Fatal(err)
				}
				<-time.After(time.Second)
				for _, ctx := range []context.Context{actx, bctx} {
					if g, err := pg.Default.Groups(ctx); err != nil || len(g) != 51 {
						t.Errorf("%s sees %d groups, %v", banyan.NodeOf(ctx).Name(), len(g), err)
					}
				}
			})
		})
	}
}

// Who watches groups and has missed an event, because its mailbox was full, hears that it has, also when nothing more
// happens.
func TestWatcherHearsThatItMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ctx := start(t, n, pg.Default)
		p := banyantest.NewProbe(t, n)
		ready, read, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
		pid, err := banyan.Go(n, func(self *banyan.Self) error {
			defer close(done)
			ref, _, err := pg.Default.Monitor(self, room)
			if err != nil {
				t.Error(err)
			}
			close(ready)
			<-read
			missed, seen := 0, 0
			for missed+seen < 20 {
				e, err := self.Receive(banyan.Within(self, time.Minute), banyan.OfType[pg.Event](), banyan.OfType[string]())
				if err != nil {
					t.Errorf("%d events were seen, %d are said to be missed: %v", seen, missed, err)
					return err
				}
				if e, ok := e.(pg.Event); ok {
					if e.Monitor != ref || e.Group != any(room) {
						t.Errorf("%+v", e)
					}
					missed, seen = missed+e.Missed, seen+len(e.PIDs)
				}
			}
			return nil
		}, banyan.Mailbox(banyan.Limits{Messages: 10}))
		if err != nil {
			t.Fatal(err)
		}
		<-ready
		for range 5 {
			if err := banyan.Send(ctx, pid, "junk"); err != nil {
				t.Fatal(err)
			}
		}
		for range 20 {
			if err := pg.Default.Join(ctx, room, p.PID()); err != nil {
				t.Fatal(err)
			}
		}
		close(read)
		<-done
	})
}

// Who gave up before the scope answered has no subscription, and gets no events.
func TestMonitorThatTimedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ctx := start(t, n, pg.Default)
		scope, _ := n.Whereis("pg")
		w := banyantest.NewProbe(t, n)
		if err := banyan.Suspend(ctx, scope); err != nil {
			t.Fatal(err)
		}
		w.Do(func(self *banyan.Self) {
			if _, _, err := pg.Default.Monitor(self, room); !errors.Is(err, banyan.ErrTimeout) {
				t.Error(err)
			}
		})
		if err := banyan.Resume(ctx, scope); err != nil {
			t.Fatal(err)
		}
		if err := pg.Default.Join(ctx, room, w.PID()); err != nil {
			t.Fatal(err)
		}
		banyantest.ExpectNo[pg.Event](w, time.Second)
	})
}

// The same when the scope's mailbox is full at the moment in which he gives up.
func TestMonitorThatTimedOutAtAFullMailbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		small := func(parent *banyan.Self, opts ...banyan.SpawnOption) (banyan.PID, error) {
			return pg.Default.Launch(parent, append(opts, banyan.Mailbox(banyan.Limits{Messages: 16}))...)
		}
		if _, err := supervisor.New("top", supervisor.OneForOne, supervisor.Spec{ID: "pg", Start: small}).Start(n); err != nil {
			t.Fatal(err)
		}
		ctx := n.Context(t.Context())
		scope, _ := n.Whereis("pg")
		w := banyantest.NewProbe(t, n)
		if err := banyan.Suspend(ctx, scope); err != nil {
			t.Fatal(err)
		}
		go func() {
			<-time.After(time.Second) // the call is queued
			for n.Stats().Overflows == 0 {
				_ = banyan.Send(banyan.NoWait(ctx), scope, "junk")
			}
		}()
		w.Do(func(self *banyan.Self) {
			if _, _, err := pg.Default.Monitor(self, room); !errors.Is(err, banyan.ErrTimeout) {
				t.Error(err)
			}
		})
		if err := banyan.Resume(ctx, scope); err != nil {
			t.Fatal(err)
		}
		<-time.After(5 * time.Second)
		if err := pg.Default.Join(ctx, room, w.PID()); err != nil {
			t.Fatal(err)
		}
		banyantest.ExpectNo[pg.Event](w, time.Second)
	})
}
