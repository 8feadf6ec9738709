// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// shelf counts what it is asked for.
type shelf struct{ asked int }

// goods is a reply that is registered nowhere, crate one that is.
type (
	goods struct{ Name string }
	crate struct{ Content any }
)

type (
	lookUp struct{} // can be asked twice
	grab   struct{ Crash bool }
	inside struct{ Known bool }
	list   struct{}
)

func (lookUp) Idempotent() bool { return true }

func (lookUp) Call(s *shelf, _ *banyan.Self) (int, error) {
	s.asked++
	return s.asked, nil
}

func (m grab) Call(s *shelf, _ *banyan.Self) (int, error) {
	s.asked++
	if m.Crash {
		panic("the shelf breaks")
	}
	return s.asked, nil
}

func (m inside) Call(s *shelf, _ *banyan.Self) (crate, error) {
	s.asked++
	if m.Known {
		return crate{"tea"}, nil
	}
	return crate{goods{"tea"}}, nil
}

// sealed cannot travel: it has an unexported field and no marshalers.
type sealed struct{ name string }

func (list) Call(s *shelf, _ *banyan.Self) ([]sealed, error) {
	s.asked++
	return []sealed{{"tea"}}, nil
}

func init() {
	banyan.RegisterCall[lookUp]("shelf_look_up")
	banyan.RegisterCall[grab]("shelf_grab")
	banyan.RegisterCall[inside]("shelf_inside")
	banyan.RegisterCall[list]("shelf_list")
	banyan.RegisterType[crate]("shelf_crate")
}

// A call is made again until somebody is there, and no longer than one call may take.
func TestCallRetry(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		ctx := n.Context(t.Context())
		shelves := banyan.At[*shelf]("shelf", "")
		time.AfterFunc(2*time.Second, func() {
			if _, err := banyan.SpawnState(n, &shelf{}, banyan.Name("shelf")); err != nil {
				t.Error(err)
			}
		})
		if _, err := banyan.CallRetry(ctx, shelves, grab{}, banyan.Timeout(time.Second)); !errors.Is(err, banyan.ErrNoProcess) {
			t.Errorf("nobody was there for a second: %v", err)
		}
		// Also from a process, whose worker does other things meanwhile.
		_, a := spawnLab(t, n)
		in(t, n, a, func(self *banyan.Self) {
			if got, err := banyan.CallRetry(self, shelves, grab{}); got != 1 || err != nil {
				t.Error(got, err)
			}
		})
		began := time.Now()
		if _, err := banyan.CallRetry(ctx, shelves, grab{Crash: true}); !errors.Is(err, banyan.ErrDied) {
			t.Errorf("it was handled: %v", err)
		}
		s, err := banyan.SpawnState(n, &shelf{})
		if err != nil {
			t.Fatal(err)
		}
		_ = banyan.SendExit(ctx, s.PID(), banyan.ErrKill)
		synctest.Wait()
		if _, err := banyan.CallRetry(ctx, s, grab{}); !errors.Is(err, banyan.ErrNoProcess) {
			t.Error(err)
		}
		if d := time.Since(began); d != 0 {
			t.Errorf("what cannot get better took %v", d)
		}
		over, cancel := context.WithCancel(ctx)
		time.AfterFunc(time.Second, cancel)
		if _, err := banyan.CallRetry(over, shelves, grab{}); !errors.Is(err, banyan.ErrNoProcess) || time.Since(began) != time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// When a link breaks in a call, only a query that may be handled twice is sent again.
func TestCallRetryAfterALostLink(t *testing.T) {
	for _, c := range []struct {
		call  func(context.Context, banyan.Dest[*shelf]) (int, error)
		works bool
	}{
		{func(ctx context.Context, s banyan.Dest[*shelf]) (int, error) {
			return banyan.CallRetry(ctx, s, lookUp{})
		}, true},
		{func(ctx context.Context, s banyan.Dest[*shelf]) (int, error) { return banyan.CallRetry(ctx, s, grab{}) }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
			a, b := nodes.Node("a@sim"), nodes.Node("b@sim")
			s, err := banyan.SpawnState(b, &shelf{}, banyan.Name("shelf"))
			if err != nil {
				t.Fatal(err)
			}
			if err := a.Connect(t.Context(), "b@sim"); err != nil {
				t.Fatal(err)
			}
			resume := make(chan struct{}) // it is busy until the link is gone
			go func() { _, _ = banyan.Call(b.Context(t.Context()), s, busyUntil{resume}) }()
			time.AfterFunc(time.Second, func() {
				a.Disconnect("b@sim")
				close(resume)
			})
			got, err := c.call(a.Context(t.Context()), banyan.At[*shelf]("shelf", "b@sim"))
			if c.works != (err == nil) || c.works && got == 0 {
				t.Errorf("%d, %v", got, err)
			}
		})
	}
}

type busyUntil struct{ c latchChan }

type latchChan chan struct{}

// Immutable lets it pass as it is.
func (latchChan) Immutable() {}

func (m busyUntil) Call(*shelf, *banyan.Self) (int, error) {
	<-m.c
	return 0, nil
}

// A reply that cannot come from another node is found out before the call is handled, where its type tells. Where
// only the value does, the error says that the call was handled.
func TestReplyThatIsNotRegistered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		state := &shelf{}
		if _, err := banyan.SpawnState(nodes.Node("b@sim"), state, banyan.Name("shelf")); err != nil {
			t.Fatal(err)
		}
		ctx, shelf := nodes.Node("a@sim").Context(t.Context()), banyan.At[*shelf]("shelf", "b@sim")
		_, err := banyan.Call(ctx, shelf, list{})
		if !errors.Is(err, banyan.ErrNotRegistered) || !errors.Is(err, banyan.ErrNotDelivered) || !strings.Contains(err.Error(), "sealed[].name") {
			t.Error(err)
		}
		if state.asked != 0 {
			t.Error("the call was handled for nothing")
		}
		if p, err := banyan.Call(ctx, shelf, inside{Known: true}); err != nil {
			t.Error(p, err)
		}
		_, err = banyan.Call(ctx, shelf, inside{})
		if !errors.Is(err, banyan.ErrReplyLost) || errors.Is(err, banyan.ErrNotDelivered) || !strings.Contains(err.Error(), "RegisterType[banyan_test.goods]") {
			t.Error(err)
		}
	})
}
