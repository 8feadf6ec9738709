// SPDX-License-Identifier: Apache-2.0

package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/rpc"
)

var errNoSeat = errors.New("no seat")

// boxOfficeErrors are what a constructor returns, and what is panicked with.
var boxOfficeErrors = []error{
	errSoldOut, errNoSeat, io.EOF, banyan.ErrTimeout,
	fmt.Errorf("%s: %w", strings.Repeat("opera", 100), errors.Join(errSoldOut, errNoSeat, io.EOF)),
	fmt.Errorf("asking the bank: %w", banyan.ErrNoProcess),
}

type (
	boxOffice struct{}
	panicWith struct{ Index int }
	openArgs  struct {
		Index  int
		Panics bool
	}
)

func (m panicWith) Call(*boxOffice, *banyan.Self) (int, error) { panic(boxOfficeErrors[m.Index]) }

func init() {
	banyan.RegisterError("box_office.no_seat", errNoSeat)
	banyan.RegisterCall[panicWith]("%box_office_panic")
	banyan.RegisterSpawnArgs("box_office", func(_ context.Context, _ *banyan.Self, a openArgs) (*boxOffice, error) {
		if a.Panics {
			panic(boxOfficeErrors[a.Index])
		}
		return nil, boxOfficeErrors[a.Index]
	})
}

func TestPanicsAndConstructorsMatchOnEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		a := sim.Node("a@sim")
		_, err := rpc.Start(a, rpc.Func1("shop", "panic", func(_ context.Context, i int) (int, error) { panic(boxOfficeErrors[i]) }))
		if err != nil {
			t.Fatal(err)
		}
		targets := []error{errSoldOut, errNoSeat, errClosed, io.EOF, banyan.ErrTimeout, context.DeadlineExceeded,
			banyan.ErrNoProcess, banyan.ErrNotDelivered}
		for _, from := range []string{"a@sim", "b@sim"} {
			ctx := sim.Node(from).Context(t.Context())
			for i, original := range boxOfficeErrors {
				check := func(what string, panicked bool, err error) {
					t.Helper()
					if _, is := errors.AsType[*banyan.PanicError](err); is != panicked || !strings.Contains(fmt.Sprint(err), original.Error()[:3]) {
						t.Errorf("%s %d from %s: got %v", what, i, from, err)
					}
					for _, target := range targets {
						if got := errors.Is(err, target); got != errors.Is(original, target) {
							t.Errorf("%s %d from %s: errors.Is(%.80v, %v) is %v", what, i, from, err, target, got)
						}
					}
				}
				for _, panics := range []bool{false, true} {
					_, err = banyan.SpawnAtArgs[*boxOffice](ctx, "a@sim", "box_office", openArgs{i, panics})
					check("constructor", panics, err)
				}
				_, err = rpc.Call[int](ctx, "a@sim", "shop", "panic", i)
				check("rpc", true, err)

				name := banyan.Atom(fmt.Sprint("office", from, i))
				office, err := banyan.SpawnState(a, &boxOffice{}, banyan.Name(name))
				if err != nil {
					t.Fatal(err)
				}
				watcher := banyantest.NewProbe(t, sim.Node(from))
				watcher.Do(func(self *banyan.Self) { self.Monitor(office.PID()) })
				<-time.After(time.Second)
				_, err = banyan.Call(ctx, banyan.At[*boxOffice](name, "a@sim"), panicWith{i})
				check("call", true, err)
				check("exit reason", true, banyantest.Expect[banyan.Down](watcher, time.Second).Reason)
			}
		}
	})
}
