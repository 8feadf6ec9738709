// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

// Callers run on the link's reader. One that does not wait for anything this package knows of, after its reply, keeps
// others from their messages for a few milliseconds at most.
func TestCallersDoNotKeepTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTrio(t, nil)
		if _, err := banyan.Spawn(w.b, newShop, banyan.Name("shop")); err != nil {
			t.Fatal(err)
		}
		shop := banyan.At[*shop]("shop", "nb@h")
		leave := make(chan struct{})
		defer close(leave)
		callers := map[string]func(call func(self *banyan.Self)){
			"goroutine": func(call func(self *banyan.Self)) { go call(nil) },
			"process": func(call func(self *banyan.Self)) {
				if _, err := banyan.Go(w.a, func(self *banyan.Self) error { call(self); return nil }); err != nil {
					t.Error(err)
				}
			},
		}
		for name, start := range callers {
			called := make(chan struct{})
			start(func(self *banyan.Self) {
				ctx := w.a.Context(t.Context())
				if self != nil {
					ctx = self
				}
				for range 10 { // the first reply finds the reader asleep, the others find the caller on its thread
					if _, err := banyan.Call(ctx, shop, echoText{"tea"}); err != nil {
						t.Error(name, err)
					}
				}
				close(called)
				<-leave
			})
			<-called
			began := time.Now()
			if _, err := banyan.Call(w.a.Context(t.Context()), shop, echoText{"tea"}); err != nil {
				t.Error(name, err)
			}
			if d := time.Since(began); d > 5*time.Millisecond {
				t.Errorf("behind a %s a call took %v", name, d)
			}
		}
	})
}

// askAtGate is answered when the gate opens.
type askAtGate struct{}

var askGate chan struct{}

func (askAtGate) Call(*shop, *banyan.Self) (int, error) { <-askGate; return 1, nil }

// A reply has come in one piece with a function that the peer asks for. The caller does not wait until that has ended.
func TestCallerDoesNotWaitForAFunction(t *testing.T) {
	banyan.RegisterCall[askAtGate]("")
	synctest.Test(t, func(t *testing.T) {
		askGate = make(chan struct{})
		w := newTrio(t, nil)
		pause, hold := make(chan struct{}), make(chan struct{})
		defer close(hold)
		w.a.Export("m", "pause", 0, func(*banyan.Self, []any) error { <-pause; return nil })
		w.a.Export("m", "hold", 0, func(*banyan.Self, []any) error { <-hold; return nil })
		w.a.Export("m", "quick", 0, func(*banyan.Self, []any) error { return nil })
		if _, err := banyan.Spawn(w.b, newShop, banyan.Name("shop")); err != nil {
			t.Fatal(err)
		}
		shop := banyan.At[*shop]("shop", "nb@h")
		answered := make(chan struct{})
		if _, err := banyan.Go(w.a, func(self *banyan.Self) error {
			defer close(answered)
			for range 3 { // it knows the seat then
				if _, err := banyan.Call(self, shop, echoText{"tea"}); err != nil {
					t.Error(err)
				}
			}
			_, err := banyan.Call(self, shop, askAtGate{})
			return err
		}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		run := func(name banyan.Atom) {
			go friend.Of[banyan.Node]().RunAt(w.b.Context(t.Context()), "na@h", "m", name, nil)
			synctest.Wait()
		}
		run("pause") // the reader reads no more
		run("quick") // is being written: what follows waits together
		run("hold")
		close(askGate)
		synctest.Wait()
		began := time.Now()
		close(pause)
		select {
		case <-answered:
		case <-time.After(time.Second):
		}
		if d := time.Since(began); d > time.Millisecond {
			t.Errorf("the caller waited for %v", d)
		}
	})
}

// Who runs on the reader's thread and then waits in another way than for a plain reply does not sit down there. The
// reader goes on at once all the same.
func TestReaderGoesOnForItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTrio(t, nil)
		if _, err := banyan.Spawn(w.b, newShop, banyan.Name("shop")); err != nil {
			t.Fatal(err)
		}
		w.b.Export("m", "f", 0, func(*banyan.Self, []any) error { return nil })
		agent, err := banyan.SpawnState(w.a, &teaAgent{})
		if err != nil {
			t.Fatal(err)
		}
		own, cancel := context.WithCancel(t.Context())
		defer cancel()
		shop, ctx := banyan.At[*shop]("shop", "nb@h"), w.a.Context(context.Background())
		for name, wait := range map[string]func() error{
			"a context of its own": func() error { _, err := banyan.Call(w.a.Context(own), shop, echoText{"tea"}); return err },
			"a function":           func() error { _, err := friend.Of[banyan.Node]().RunAt(ctx, "nb@h", "m", "f", nil); return err },
			"a server that calls":  func() error { _, err := banyan.Call(ctx, agent, fetchTea{}); return err },
		} {
			for range 4 { // the first reply finds no seat
				if _, err := banyan.Call(ctx, shop, echoText{"tea"}); err != nil {
					t.Fatal(err)
				}
			}
			began := time.Now()
			if err := wait(); err != nil {
				t.Fatal(name, err)
			}
			if d := time.Since(began); d != 0 {
				t.Errorf("%s took %v", name, d)
			}
		}
	})
}

// teaAgent asks the shop.
type teaAgent struct{}

type fetchTea struct{}

func (fetchTea) Call(_ *teaAgent, self *banyan.Self) (string, error) {
	return banyan.Call(self, banyan.At[*shop]("shop", "nb@h"), echoText{"tea"})
}
