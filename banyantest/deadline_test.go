// SPDX-License-Identifier: Apache-2.0

package banyantest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/friend"
)

// office is a server that reports what it knows of its callers' deadlines.
type office struct {
	sold    int
	waiting banyan.Later[int]
}

type (
	timeLeft   struct{ Via banyan.Atom } // asks the office of that node in turn, if set
	sellSeat   struct{ Takes time.Duration }
	replyLater struct{}
	countOwed  struct{}
)

func (m timeLeft) Call(_ *office, self *banyan.Self) (time.Duration, error) {
	if m.Via != "" {
		return banyan.Call(self, banyan.At[*office]("office", m.Via), timeLeft{})
	}
	deadline, ok := self.Deadline()
	if !ok {
		return 0, errors.New("no deadline")
	}
	return time.Until(deadline), nil
}

func (m sellSeat) Call(o *office, _ *banyan.Self) (int, error) {
	o.sold++
	time.Sleep(m.Takes) //lint:sleep virtual time
	return o.sold, nil
}

func (replyLater) Call(o *office, self *banyan.Self) (int, error) {
	o.waiting = banyan.Defer[int](self)
	return 0, nil
}

func (countOwed) Call(_ *office, self *banyan.Self) (int, error) {
	return friend.Of[banyan.Node]().Owed(self), nil
}

func init() {
	banyan.RegisterCall[timeLeft]("%time_left")
	banyan.RegisterCall[sellSeat]("%sell_seat")
	banyan.RegisterCall[replyLater]("%reply_later")
	banyan.RegisterCall[countOwed]("%count_owed")
}

const oneWay = 10 * time.Millisecond

// withOffices runs f on node a, which is not yet connected to the offices on b and c.
func withOffices(t *testing.T, f func(ctx context.Context, t *testing.T, c *banyantest.Sim, b banyan.Dest[*office])) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim", "c@sim"), banyantest.Latency(oneWay, oneWay))
		for _, node := range []string{"b@sim", "c@sim"} {
			start := func(context.Context, *banyan.Self) (*office, error) { return &office{}, nil }
			if _, err := banyan.Spawn(c.Node(node), start, banyan.Name("office")); err != nil {
				t.Fatal(err)
			}
		}
		f(c.Node("a@sim").Context(t.Context()), t, c, banyan.At[*office]("office", "b@sim"))
	})
}

func TestDeadlineTravels(t *testing.T) {
	withOffices(t, func(ctx context.Context, t *testing.T, _ *banyantest.Sim, b banyan.Dest[*office]) {
		for _, m := range []timeLeft{{}, {}, {Via: "c@sim"}} { // the first and the last make a connection
			for _, timeout := range []time.Duration{700 * time.Millisecond, time.Hour} {
				left, err := banyan.Call(ctx, b, m, banyan.Timeout(timeout))
				if err != nil || left > timeout+oneWay || left < timeout-20*oneWay {
					t.Errorf("%+v with a timeout of %v: %v left, %v", m, timeout, left, err)
				}
			}
		}
	})
}

func TestDeferredRemoteCallIsNotOwedAfterItsDeadline(t *testing.T) {
	withOffices(t, func(ctx context.Context, t *testing.T, c *banyantest.Sim, b banyan.Dest[*office]) {
		c.Connect()
		go func() { _, _ = banyan.Call(ctx, b, replyLater{}, banyan.Timeout(time.Second)) }()
		time.Sleep(2 * oneWay)        //lint:sleep virtual time
		c.Partition("a@sim", "b@sim") // gave_up does not arrive
		for _, want := range []int{1, 0} {
			if n, err := banyan.Call(c.Node("b@sim").Context(ctx), b, countOwed{}); n != want || err != nil {
				t.Errorf("%d replies are owed, want %d: %v", n, want, err)
			}
			time.Sleep(time.Second) //lint:sleep virtual time
		}
	})
}
