// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
)

type slowShelf struct{ seen []int }

// slowBox takes a while to decode, as types do whose UnmarshalTerm looks something up.
type slowBox struct{ N int }

func (b slowBox) MarshalTerm() (any, error) { return b.N, nil }

func (b *slowBox) UnmarshalTerm(t, _ any) error {
	time.Sleep(3 * slowAfter) //lint:sleep that it takes long is what is tested
	b.N = t.(int)
	return nil
}

type putSlowly struct{ Box slowBox }

func (m putSlowly) Call(s *slowShelf, _ *banyan.Self) (int, error) {
	s.seen = append(s.seen, m.Box.N)
	return len(s.seen), nil
}

type quickAsk struct{ N int }

func (m quickAsk) Call(*slowShelf, *banyan.Self) (int, error) { return m.N, nil }

// Nodes go on as ever while messages take long to decode: calls, their replies, and exported functions, on the
// readers of links.
func TestNodesWithSlowMessages(t *testing.T) {
	banyan.RegisterCall[putSlowly]("put_slowly")
	banyan.RegisterCall[quickAsk]("quick_ask")
	m := newMemory()
	var nodes []*banyan.Node
	for _, name := range []string{"a@h", "b@h"} {
		n, err := banyan.Start(name, banyan.WithTransport(New(Config{Cookie: "monster", Network: m, Names: m})))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Stop(t.Context())
		n.Export("m", "f", 0, func(*banyan.Self, []any) error { return nil })
		nodes = append(nodes, n)
	}
	for _, name := range []banyan.Atom{"slow", "quick"} {
		if _, err := banyan.SpawnState(nodes[1], &slowShelf{}, banyan.Name(name)); err != nil {
			t.Fatal(err)
		}
	}
	ctx := nodes[0].Context(t.Context())
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() {
			for i := range 10 {
				if _, err := banyan.Call(ctx, banyan.At[*slowShelf]("slow", "b@h"), putSlowly{slowBox{i}}); err != nil {
					t.Error(err)
				}
			}
		})
		all.Go(func() {
			for i := range 300 {
				if n, err := banyan.Call(ctx, banyan.At[*slowShelf]("quick", "b@h"), quickAsk{i}); err != nil || n != i {
					t.Error(n, err)
				}
				if _, err := friend.Of[banyan.Node]().RunAt(ctx, "b@h", "m", "f", nil); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

// A call that has come in one piece with a message that takes long to decode is served as soon as another goroutine
// reads on, and not when something else comes.
func TestCallBehindASlowMessageInOnePiece(t *testing.T) {
	banyan.RegisterCall[putSlowly]("put_slowly")
	banyan.RegisterCall[quickAsk]("quick_ask")
	synctest.Test(t, func(t *testing.T) {
		w := newTrio(t, nil)
		for _, name := range []banyan.Atom{"slow", "quick"} {
			if _, err := banyan.SpawnState(w.b, &slowShelf{}, banyan.Name(name)); err != nil {
				t.Fatal(err)
			}
		}
		var last time.Duration
		began := time.Now()
		var calls sync.WaitGroup
		call := func(to banyan.Atom, slow bool) {
			calls.Add(1)
			_, err := banyan.Go(w.a, func(self *banyan.Self) (err error) { // each has an order of its own
				defer calls.Done()
				if slow {
					_, err = banyan.Call(self, banyan.At[*slowShelf](to, "nb@h"), putSlowly{})
				} else {
					_, err = banyan.Call(self, banyan.At[*slowShelf](to, "nb@h"), quickAsk{})
					last = time.Since(began)
				}
				if err != nil {
					t.Error(err)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		call("slow", true)   // is being decoded
		call("quick", false) // is being written: the next two wait together
		call("slow", true)
		call("quick", false)
		calls.Wait()
		if last > 2*slowAfter+2*time.Millisecond {
			t.Errorf("the last call was answered after %v", last)
		}
	})
}
