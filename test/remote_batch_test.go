// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/protocol"
)

// Messages that arrive in one read enter the mailbox as a batch. These tests form one by stalling the connection.

// punchCard counts its casts.
type punchCard struct{ holes int }

type punchHole struct{}

func (punchHole) Cast(c *punchCard, _ *banyan.Self) error {
	c.holes++
	return nil
}

type countHoles struct{}

func (countHoles) Call(c *punchCard, _ *banyan.Self) (int, error) { return c.holes, nil }

func init() {
	banyan.RegisterCast[punchHole]("punch_hole")
	banyan.RegisterCall[countHoles]("count_holes")
}

func TestRemoteCallFollowsEarlierCasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		c.Connect()
		if _, err := banyan.SpawnState(c.Node("b@sim"), &punchCard{}, banyan.Name("card")); err != nil {
			t.Fatal(err)
		}
		ctx, card := c.Node("a@sim").Context(t.Context()), banyan.At[*punchCard]("card", "b@sim")
		sent := 0
		for _, casts := range []int{1, 2, 10, 100} {
			c.Partition("a@sim", "b@sim")
			time.AfterFunc(time.Second, c.HealAll)
			for range casts {
				if err := banyan.Cast(ctx, card, punchHole{}); err != nil {
					t.Fatal(err)
				}
			}
			sent += casts
			if got, err := banyan.Call(ctx, card, countHoles{}); got != sent || err != nil {
				t.Errorf("the call has followed %d of %d casts: %v", got, sent, err)
			}
		}
	})
}

// Without flow control, as from an Erlang node, what does not fit is dropped and counted.
func TestMailboxBoundsRemoteBatches(t *testing.T) {
	for name, limits := range map[string]banyan.Limits{"messages": {Messages: 5}, "bytes": {Bytes: 1000}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
				protocol.Pretend(c.Node("a@sim"), protocol.FlowControl-1)
				c.Connect()
				a, b := c.Node("a@sim"), c.Node("b@sim")
				_, to, release := held(t, b, banyan.Mailbox(limits))
				defer release()
				const sent = 20
				c.Partition("a@sim", "b@sim")
				for range sent {
					if err := banyan.Send(a.Context(t.Context()), to.PID(), strings.Repeat("x", 100)); err != nil {
						t.Fatal(err)
					}
				}
				synctest.Wait()
				c.HealAll()
				<-time.After(time.Second)
				info, _ := b.Info(to.PID())
				if info.Queue == 0 || info.Bytes > 1000 {
					t.Errorf("%d messages with %d bytes are queued", info.Queue, info.Bytes)
				}
				if dropped := int(b.Stats().Overflows); dropped != sent-info.Queue {
					t.Errorf("of %d messages, %d are queued and %d are counted as dropped", sent, info.Queue, dropped)
				}
			})
		})
	}
}
