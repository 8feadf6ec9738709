// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// Under a context that has ended no function is begun, and the error says so.
func TestCallUnderAnEndedContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		c.Connect()
		var charged atomic.Int32
		charge := Func0("t", "charge", func(context.Context) (int, error) { return int(charged.Add(1)), nil })
		start(t, c.Node("a@sim"), charge)
		start(t, c.Node("b@sim"), charge)
		base := c.Node("a@sim").Context(t.Context())
		cancelled, cancel := context.WithCancel(base)
		cancel()
		late, cancel := context.WithTimeout(base, 0)
		defer cancel()
		for ctx, why := range map[context.Context]error{cancelled: context.Canceled, late: banyan.ErrTimeout} {
			check := func(how string, err error) {
				if !errors.Is(err, why) || !errors.Is(err, banyan.ErrNotDelivered) {
					t.Errorf("%s: %v, want %v and not delivered", how, err, why)
				}
			}
			nodes := []banyan.Atom{"a@sim", "b@sim"}
			for _, node := range nodes {
				_, err := Call[int](ctx, node, "t", "charge")
				check("Call", err)
				_, err = Async[int](ctx, node, "t", "charge").Await(base)
				check("Async", err)
			}
			for o := range MultiCall[int](ctx, nodes, "t", "charge") {
				check("MultiCall", o.Err)
			}
		}
		<-time.After(time.Second)
		if n := charged.Load(); n != 0 {
			t.Errorf("the function has run %d times", n)
		}
	})
}
