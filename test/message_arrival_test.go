// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/etf"
)

type (
	recordPing struct {
		From banyan.PID
		Text string
	}
	recordStop struct{}
	structPing struct{ Text string }
)

func init() {
	banyan.RegisterType[recordPing]("arrival_ping")
	banyan.RegisterType[recordStop]("arrival_stop")
	banyan.RegisterType[structPing]("%arrival_ping")
}

func TestRecordsMatchFromEveryNode(t *testing.T) {
	for _, sender := range []string{"a@sim", "b@sim"} {
		synctest.Test(t, func(t *testing.T) {
			c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
			misfit := etf.Tuple{etf.Atom("arrival_ping"), 1, 2}
			done := make(chan struct{})
			receiver, err := banyan.Go(c.Node("a@sim"), func(self *banyan.Self) error {
				defer close(done)
				ctx := banyan.Within(self, time.Minute)
				if got, err := banyan.ReceiveOf[recordStop](ctx, self); err != nil {
					t.Errorf("from %s: got %v, %v", sender, got, err)
				}
				second := banyan.When(func(p recordPing) bool { return p.Text == "second" })
				if got, err := self.Receive(ctx, second); got != (recordPing{self.PID(), "second"}) {
					t.Errorf("from %s: got %v, %v", sender, got, err)
				}
				if got, err := banyan.ReceiveOf[recordPing](ctx, self); got.Text != "first" {
					t.Errorf("from %s: got %v, %v", sender, got, err)
				}
				if got, err := self.Receive(ctx); !etf.Equal(got, misfit) {
					t.Errorf("a tuple that does not fit must stay: got %v, %v", got, err)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			ctx := c.Node(sender).Context(t.Context())
			err = errors.Join(banyan.Send(ctx, receiver, misfit), banyan.Send(ctx, receiver, recordPing{receiver, "first"}),
				banyan.Send(ctx, receiver, recordPing{receiver, "second"}), banyan.Send(ctx, receiver, recordStop{}))
			if err != nil {
				t.Fatal(err)
			}
			<-done
		})
	}
}

func TestSpawnFuncNeedsNoTransport(t *testing.T) {
	n := banyantest.Node(t)
	n.Export("m", "f", 1, func(_ *banyan.Self, args []any) error {
		return banyan.Shutdown(errors.New(args[0].(string)))
	})
	reasons := make(chan error, 2)
	_, err := banyan.Go(n, func(self *banyan.Self) error {
		defer close(reasons)
		for _, function := range []banyan.Atom{"f", "missing"} {
			if _, err := banyan.SpawnFunc(self, n.Name(), "m", function, []any{"done"}, banyan.Monitored(new(banyan.Reference))); err != nil {
				return err
			}
			down, _ := banyan.ReceiveOf[banyan.Down](self, self)
			reasons <- down.Reason
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if reason := <-reasons; reason == nil || reason.Error() != "shutdown: done" {
		t.Errorf("the function exited with %v", reason)
	}
	if _, undefined := errors.AsType[*banyan.UndefinedError](<-reasons); !undefined {
		t.Error("a missing function must exit with an UndefinedError")
	}
}
