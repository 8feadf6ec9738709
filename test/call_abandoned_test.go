// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// However a caller gives up during the handler, it must not learn that the call is safe to repeat.
func TestBegunCallIsNeverUndelivered(t *testing.T) {
	const handlerTime = 4 * time.Second
	for _, node := range []string{"a@sim", "b@sim"} {
		for how, want := range map[string]error{
			"timeout":  banyan.ErrTimeout,
			"deadline": banyan.ErrTimeout,
			"cancel":   context.Canceled,
			"kill":     banyan.ErrKilled,
		} {
			t.Run(how+" "+node, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
					if _, err := banyan.SpawnState(c.Node(node), &printer{}, banyan.Name("printer")); err != nil {
						t.Fatal(err)
					}
					to := banyan.At[*printer]("printer", banyan.Atom(node))
					err := abandonAfterOneSecond(c.Node("a@sim"), how, func(ctx context.Context) error {
						_, err := banyan.Call(ctx, to, printJob{handlerTime})
						return err
					})
					if !errors.Is(err, want) || errors.Is(err, banyan.ErrNotDelivered) {
						t.Errorf("got %v, want %v without ErrNotDelivered", err, want)
					}
					<-time.After(handlerTime)
				})
			})
		}
	}
}

// abandonAfterOneSecond runs call in a process, and returns its error.
func abandonAfterOneSecond(n *banyan.Node, how string, call func(context.Context) error) error {
	result := make(chan error, 1)
	_, err := banyan.Go(n, func(self *banyan.Self) error {
		ctx, cancel := context.WithCancel(self)
		defer cancel()
		switch how {
		case "timeout":
			ctx = banyan.Within(self, time.Second)
		case "deadline":
			ctx, cancel = context.WithTimeout(self, time.Second)
			defer cancel()
		case "cancel":
			time.AfterFunc(time.Second, cancel)
		case "kill":
			ctx = self
			time.AfterFunc(time.Second, func() { _ = banyan.SendExit(outside(n), self.PID(), banyan.ErrKill) })
		}
		result <- call(ctx)
		return nil
	})
	if err != nil {
		return err
	}
	return <-result
}
