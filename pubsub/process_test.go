// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/live"
	"github.com/banyan-go/banyan/pubsub"
)

func TestDeliverKeepsOrderAndEndsWithTheProcess(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		p := banyantest.NewProbe(t, w.Node(name(0)))
		p.Do(func(self *banyan.Self) {
			if _, err := numbers.Deliver(self, "t"); err != nil {
				t.Error(err)
			}
		})
		for i := range 100 {
			if err := numbers.Publish(w.On(1), "t", i); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 100 {
			want := pubsub.Message[int]{Family: "numbers", Topic: "t", Value: i}
			if got := banyantest.ExpectNext[pubsub.Message[int]](p, time.Second); got != want {
				t.Fatalf("got %v, want %v", got, want)
			}
		}
		p.Exit(banyan.ErrNormal)
		pass(time.Second)
		if n := live.Of(p.Node()).Subscribers.Load(); n != 0 {
			t.Errorf("%d subscribers are left", n)
		}
	})
}

func TestDeliverReportsAGapAndContinues(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		resume, received := make(chan struct{}), make(chan any, 10)
		_, err := banyan.Go(w.Node(name(0)), func(self *banyan.Self) error {
			_, err := numbers.Deliver(self, "t")
			<-resume
			for err == nil {
				var m any
				m, err = self.Receive(self)
				if err == nil {
					received <- m
				}
			}
			return err
		}, banyan.Mailbox(banyan.Limits{Messages: 2}))
		if err != nil {
			t.Fatal(err)
		}
		publish := func(from, to int) {
			pass(time.Second)
			for i := from; i < to; i++ {
				if err := numbers.Publish(w.On(0), "t", i); err != nil {
					t.Error(err)
				}
			}
			pass(time.Second)
		}
		publish(0, 3)
		publish(3, 5000)
		close(resume)
		publish(5000, 5001)
		expect := func(want int) {
			if m, ok := (<-received).(pubsub.Message[int]); !ok || m.Value != want {
				t.Errorf("got %v, want %d", m, want)
			}
		}
		for i := range 3 {
			expect(i)
		}
		if gap, _ := (<-received).(pubsub.Gap); !errors.Is(gap.Err, pubsub.ErrLagged) {
			t.Errorf("the gap is %v", gap)
		}
		expect(5000)
	})
}

func TestDeliverPresence(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		p := banyantest.NewProbe(t, w.Node(name(0)))
		var stop func()
		var err error
		p.Do(func(self *banyan.Self) { stop, err = online.Deliver(self, "t") })
		if err != nil {
			t.Fatal(err)
		}
		if c := banyantest.ExpectNext[pubsub.Change[string]](p, 2*time.Second); c.Snapshot.Len() != 0 {
			t.Errorf("%d members at first", c.Snapshot.Len())
		}
		leave, err := online.Join(w.On(1), "t", "ann", "phone")
		if err != nil {
			t.Fatal(err)
		}
		members, err := banyantest.ExpectNext[pubsub.Change[string]](p, 2*time.Second).Snapshot.Members()
		if err != nil || len(members) != 1 || members[0].Meta != "phone" {
			t.Errorf("members %v, %v", members, err)
		}
		stop()
		leave()
		p.ExpectNothing(time.Minute)
	})
}
