// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/route"
)

// listing is a Many whose answer a test decides.
type listing func(ctx context.Context) ([]banyan.Ref[*clerk], error)

func (l listing) ResolveAll(ctx context.Context) ([]banyan.Ref[*clerk], error) { return l(ctx) }

// A router goes on with the targets that it knows when those who list them panic, end their goroutine, or take long.
func TestRouterOutlivesItsLists(t *testing.T) {
	bubble(t, 1, four[:1], func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		refs := clerks(t, a, 2)
		how := func(context.Context) {}
		r := route.New(a, listing(func(ctx context.Context) ([]banyan.Ref[*clerk], error) { how(ctx); return refs, nil }))
		call := func() error { _, err := banyan.Call(outside(a), r, job{}); return err }

		how = func(context.Context) { panic("no list") }
		var p *banyan.PanicError
		if err := call(); !errors.As(err, &p) || p.Value != "no list" {
			t.Errorf("the first look-up: %v", err)
		}
		how = func(context.Context) {}
		for name, f := range map[string]func(context.Context){
			"panics":  func(context.Context) { panic("no list") },
			"leaves":  func(context.Context) { runtime.Goexit() },
			"answers": func(context.Context) {},
		} {
			if err := call(); err != nil {
				t.Fatal(err)
			}
			sleep(time.Second)
			how = f
			done := make(chan struct{})
			go func() {
				defer close(done)
				if err := call(); err != nil {
					t.Error(name, err)
				}
			}()
			<-done
			how = func(context.Context) {}
		}

		mute, err := banyan.SpawnState(a, &silent{})
		if err != nil {
			t.Fatal(err)
		}
		sleep(time.Minute)
		how = func(ctx context.Context) { _, _ = banyan.Call(ctx, mute, never{}) }
		began, held := time.Now(), 0
		for range 100 {
			one := time.Now()
			if err := call(); err != nil {
				t.Fatal(err)
			}
			if time.Since(one) > 0 {
				held++
			}
			sleep(10 * time.Millisecond)
		}
		if took := time.Since(began); held != 1 || took > 3*time.Second {
			t.Errorf("%d of 100 calls were held up, %v in all", held, took)
		}
	})
}

// A list that takes longer than messages may wait is believed all the same when it comes, and holds up the first only.
func TestRouterWithASlowList(t *testing.T) {
	bubble(t, 1, four[:1], func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		refs := clerks(t, a, 2)
		list := func() []banyan.Ref[*clerk] { return refs[:1] }
		r := route.New(a, listing(func(ctx context.Context) ([]banyan.Ref[*clerk], error) {
			select {
			case <-time.After(3 * time.Second):
				return list(), nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}))
		seen, held := map[banyan.PID]int{}, 0
		call := func() {
			t.Helper()
			began := time.Now()
			pid, err := banyan.Call(outside(a), r, job{})
			if err != nil {
				t.Fatal(err)
			}
			seen[pid]++
			if time.Since(began) > 0 {
				held++
			}
		}
		call() // there is nobody yet to whom it could go
		list = func() []banyan.Ref[*clerk] { return refs[1:] }
		for range 100 {
			sleep(100 * time.Millisecond)
			call()
		}
		if n := seen[refs[1].PID()]; held != 1 || n < 30 {
			t.Errorf("%d calls were held up; the new target got %d of 100", held, n)
		}
	})
}

// The functions that a user gives to a router may use it, and may panic.
func TestRouterCallsBackWithoutItsLock(t *testing.T) {
	bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		refs := clerks(t, a, 3)
		list := refs[:2]
		var r *route.Router[*clerk]
		told := 0
		r = route.New(a, listing(func(context.Context) ([]banyan.Ref[*clerk], error) { return list, nil }),
			route.OnChange(func(ch route.TargetsChanged) {
				told += len(ch.Joined) - len(ch.Left)
				if _, err := r.ResolveAll(outside(a)); err != nil {
					t.Error(err)
				}
				panic("told")
			}))
		for _, now := range [][]banyan.Ref[*clerk]{refs[:2], refs, refs[:1], refs} {
			list = now
			sleep(time.Second)
			if _, err := banyan.Call(outside(a), r, job{}); err != nil {
				t.Fatal(err)
			}
			if told != len(now)-2 {
				t.Errorf("%d targets, and %d more than at first are told", len(now), told)
			}
		}
	})
}

// A call whose link breaks has failed; what a server answers is an answer, whatever error it wraps.
func TestRouterKnowsWhoSpeaks(t *testing.T) {
	bubble(t, 1, four[:2], func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		r := route.New(a, banyan.Refs(far(t, a, clerks(t, c.Node("b@sim"), 1))...))
		time.AfterFunc(time.Second, func() { c.Reset("a@sim", "b@sim") })
		if _, err := banyan.Call(outside(a), r, job{Takes: 3 * time.Second}); !errors.Is(err, banyan.ErrNoConnection) {
			t.Error(err)
		}
		if s := r.Stats(); s.Failed != 1 || s.Sent != 1 {
			t.Errorf("%+v", s)
		}
		near := route.New(a, banyan.Refs(clerks(t, a, 2)...))
		for _, err := range []error{context.Canceled, banyan.ErrTimeout, banyan.ErrNoProcess, banyan.ErrCallingSelf} {
			said = errors.Join(errRefused, err)
			if _, err := banyan.Call(outside(a), near, say{}); err != said {
				t.Error(err)
			}
		}
		if s := near.Stats(); s.Answered != 4 || s.Sent != 4 {
			t.Errorf("%+v", s)
		}
	})
}

var said error

// say is answered by the error of said.
type say struct{}

func (say) Call(*clerk, *banyan.Self) (int, error) { return 0, said }

// note counts itself.
type note struct{}

func (note) Cast(*clerk, *banyan.Self) error {
	book.mu.Lock()
	defer book.mu.Unlock()
	book.done[-7]++
	return nil
}

func init() { banyan.RegisterCast[note]("note") }

// A broadcast reaches those that can have it at once, whoever stands still.
func TestBroadcastPassesWhoIsFull(t *testing.T) {
	bubble(t, 1, four[:3], func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		refs := append(far(t, a, clerks(t, c.Node("b@sim"), 1)), far(t, a, clerks(t, c.Node("c@sim"), 1))...)
		c.Partition("a@sim", "b@sim")
		sink := banyantest.NewProbe(t, c.Node("b@sim"))
		for full := false; !full; synctest.Wait() { // what the link's writer takes makes room
			full = true
			for _, size := range []int{32 << 10, 1} {
				for banyan.Send(banyan.NoWait(outside(a)), sink.PID(), make([]byte, size)) == nil {
					full = false
				}
			}
		}
		ctx, cancel := context.WithTimeout(outside(a), time.Second)
		defer cancel()
		if err := route.Broadcast(ctx, banyan.Refs(refs...), note{}); err == nil {
			t.Error("b cannot have it")
		}
		if n := timesDone(-7); n != 1 {
			t.Errorf("%d have it", n)
		}
	})
}

// What is heard of a node while a router looks up its targets counts, although the list that this look-up got is older.
func TestRouterKeepsTheNewestNodes(t *testing.T) {
	bubble(t, 1, four[:1], func(t *testing.T, c *banyantest.Sim) {
		a := c.Node("a@sim")
		refs := clerks(t, a, 1)
		nodes := &lateList{Static: route.NewStatic(route.NodeInfo{Name: "a@sim"})}
		r := route.New(a, listing(func(context.Context) ([]banyan.Ref[*clerk], error) { return refs, nil }), route.Among(nodes),
			route.Refresh(time.Hour))
		nodes.meanwhile = func() {
			nodes.Set(route.NodeInfo{Name: "a@sim", State: route.Draining})
			if open, _ := r.ResolveAll(outside(a)); len(open) != 0 {
				t.Error("a node that drains has targets")
			}
		}
		_, _ = r.ResolveAll(outside(a))
		if open, _ := r.ResolveAll(outside(a)); len(open) != 0 {
			t.Error("a node that drains has targets again")
		}
	})
}

// lateList is a list of nodes that changes after it was read, and before the reader has it.
type lateList struct {
	*route.Static
	meanwhile func()
}

func (l *lateList) List() []route.NodeInfo {
	list, f := l.Static.List(), l.meanwhile
	l.meanwhile = nil
	if f != nil {
		f()
	}
	return list
}
