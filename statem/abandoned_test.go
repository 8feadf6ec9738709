// SPDX-License-Identifier: Apache-2.0

package statem_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/statem"
)

// idleSession sets its event time-out anew in every handler. Its state says whether it is open.
type idleSession struct {
	statem.Machine[bool]
	expired *atomic.Bool
}

type expireSession struct{}

func (expireSession) Cast(s *idleSession, _ *banyan.Self) error { s.expired.Store(true); return nil }

type openSession struct{}

func (openSession) Cast(s *idleSession, _ *banyan.Self) error {
	s.Next(true)
	statem.EventTimeout(s, time.Minute, expireSession{})
	return nil
}

// useSession waits until the session is open. With Last it leaves no time-out.
type useSession struct{ Last bool }

func (m useSession) Call(s *idleSession, _ *banyan.Self) (int, error) {
	if !m.Last {
		statem.EventTimeout(s, time.Minute, expireSession{})
	}
	if !s.State() {
		return 0, s.Postpone()
	}
	return 1, nil
}

func newIdleSession(t *testing.T, opts ...statem.Option) (context.Context, banyan.Ref[*idleSession], *atomic.Bool) {
	n, expired := banyantest.Node(t), new(atomic.Bool)
	ref, err := banyan.SpawnState(n, &idleSession{statem.In(false, opts...), expired})
	if err != nil {
		t.Fatal(err)
	}
	return n.Context(t.Context()), ref, expired
}

// A call that is dropped unread is no event, and leaves the event time-out. One that is served ends it.
func TestAbandonedCallIsNoEvent(t *testing.T) {
	type session = banyan.Ref[*idleSession]
	for name, c := range map[string]struct {
		do      func(context.Context, session) error
		expires bool
	}{
		"given up while postponed": {func(ctx context.Context, s session) error {
			_, _ = banyan.Call(ctx, s, useSession{}) // it times out
			return banyan.Cast(ctx, s, openSession{})
		}, true},
		"given up in the mailbox": {func(ctx context.Context, s session) error {
			err := banyan.Cast(ctx, s, openSession{})
			synctest.Wait()
			err = errors.Join(err, banyan.Suspend(ctx, s.PID()))
			_, _ = banyan.Call(ctx, s, useSession{}) // it times out
			return errors.Join(err, banyan.Resume(ctx, s.PID()))
		}, true},
		"served after it was postponed": {func(ctx context.Context, s session) error {
			time.AfterFunc(time.Second, func() { _ = banyan.Cast(ctx, s, openSession{}) }) // or the call fails
			_, err := banyan.Call(ctx, s, useSession{Last: true})
			return err
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, s, expired := newIdleSession(t)
				if err := c.do(ctx, s); err != nil {
					t.Fatal(err)
				}
				<-time.After(time.Hour)
				if expired.Load() != c.expires {
					t.Errorf("the event time-out came: %v", expired.Load())
				}
			})
		})
	}
}

func TestAbandonedCallsLeaveRoomToPostpone(t *testing.T) {
	for _, limits := range []banyan.Limits{{Messages: 2}, {Bytes: 1}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, s, _ := newIdleSession(t, statem.Postponed(limits))
			for range 5 {
				if _, err := banyan.Call(ctx, s, useSession{}); !errors.Is(err, banyan.ErrTimeout) {
					t.Errorf("%+v: nobody else waits, yet: %v", limits, err)
				}
			}
		})
	}
}

// A call that is dropped to make room is owed no more. A machine that owes replies is not idle, and holds up a drain.
func TestDroppedCallsAreNotOwed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s, _ := newIdleSession(t, statem.Postponed(banyan.Limits{Messages: 2}))
		var callers sync.WaitGroup
		for range 2 { // at once, so that each has a call of its own
			callers.Go(func() { _, _ = banyan.Call(ctx, s, useSession{}) }) // it times out
		}
		callers.Wait()
		_, _ = banyan.Call(ctx, s, useSession{}) // it takes their room, and times out
		if err := banyan.Cast(ctx, s, openSession{}); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		if i, _ := banyan.NodeOf(ctx).Info(s.PID()); i.Owed != 0 {
			t.Errorf("it owes %d replies", i.Owed)
		}
	})
}
