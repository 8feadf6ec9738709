// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/pubsub"
)

func TestJoinListLeave(t *testing.T) {
	type seat struct{ Rows []int }
	seats := pubsub.NewPresence[seat]("seats")
	fiveNodes(t, func(t *testing.T, w world) {
		ctx, cancel := context.WithCancel(w.On(2))
		defer cancel()
		meta := seat{[]int{1}}
		check(t, second(seats.Join(ctx, "a", "bob", meta)))
		meta.Rows[0] = 2
		leave, err := seats.Join(w.On(1), "a", "bob", meta)
		check(t, err)
		check(t, second(seats.Join(w.On(3), "a", "ann", seat{[]int{3}})))
		check(t, second(seats.Join(w.On(3), "b", "cat", seat{})))
		check(t, second(pubsub.NewPresence[struct{}]("bare").Join(w.On(3), "a", "dan", struct{}{})))
		want := []pubsub.Member[seat]{
			{"ann", "n3@sim", seat{[]int{3}}}, {"bob", "n1@sim", seat{[]int{2}}}, {"bob", "n2@sim", seat{[]int{1}}},
		}
		list := func(node int) {
			t.Helper()
			got, err := seats.List(w.On(node), "a")
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("node %d lists %v, error %v", node, got, err)
			}
			got[0].Meta.Rows[0] = 0
		}
		settle()
		list(0) // the first use on this node is complete
		list(0)
		leave()
		leave()
		cancel()
		settle()
		want = want[:1]
		for i := range 5 {
			list(i)
		}
		if got, err := pubsub.NewPresence[struct{}]("bare").List(w.On(0), "a"); len(got) != 1 || err != nil {
			t.Fatal(got, err)
		}
	})
}

func TestWatchSkipsToNewest(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		leave := join(t, w.On(1), "ann")
		settle()
		next, stop := iter.Pull2(online.Watch(w.On(0), "room"))
		defer stop()
		read := func(want int) pubsub.Snapshot[string] {
			t.Helper()
			s, err, _ := next()
			if err != nil || s.Len() != want {
				t.Fatalf("%d members, error %v; want %d", s.Len(), err, want)
			}
			return s
		}
		first := read(1)
		for i := range 5 {
			join(t, w.On(i), "bob")
			settle()
		}
		read(6)
		time.AfterFunc(time.Minute, leave)
		read(5) // blocks until there is a change
		if got, err := first.Members(); err != nil || len(got) != 1 || got[0].ID != "ann" {
			t.Fatalf("the first snapshot has changed: %v, %v", got, err)
		}
	})
}

func TestChangeCostsTheSameWithManyMembers(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		for i := range 10_000 {
			join(t, w.On(i%2), fmt.Sprint("viewer", i))
		}
		settle()
		if got, err := online.List(w.On(2), "room"); len(got) != 10_000 || err != nil { // several batches per node
			t.Fatalf("%d members, error %v", len(got), err)
		}
		settle()
		before := w.sent(0)
		leave := join(t, w.On(0), "ann")
		settle()
		leave()
		settle()
		for node, n := range w.sent(0) {
			n -= before[node]
			if n > 1000 {
				t.Errorf("a join and a leave sent %d bytes to %s", n, node)
			}
		}
	})
}

func TestConvergesAfterConnectionResets(t *testing.T) {
	for seed := range uint64(5) {
		fiveNodes(t, func(t *testing.T, w world) {
			r := rand.New(rand.NewPCG(seed, 0))
			members := map[string]func(){}
			var inboxes []*inbox[int]
			for i := range 5 {
				inboxes = append(inboxes, subscribe(t, w.On(i), numbers, "a"))
			}
			for step := range 400 {
				a, b, id := r.IntN(5), r.IntN(5), fmt.Sprint(r.IntN(40))
				check(t, numbers.Publish(w.On(0), "a", step))
				switch leave := members[id]; {
				case step%4 == 0 && a != b:
					w.Reset(name(a), name(b))
					go w.Node(name(a)).Connect(w.On(a), w.Node(name(b)).Name())
				case leave != nil:
					leave()
					delete(members, id)
				default:
					members[id] = join(t, w.On(a), id)
				}
				pass(time.Duration(r.IntN(400)) * time.Microsecond)
			}
			pass(10 * time.Second)
			w.Connect()
			pass(time.Second)
			check(t, numbers.Publish(w.On(0), "a", 400))
			settle()
			var want []string
			for id := range members {
				want = append(want, id)
			}
			slices.Sort(want)
			for i, in := range inboxes {
				expectMembers(t, w.On(i), strings.Join(want, " "))
				got, _, err := in.take()
				for n, step := range got {
					if step != n {
						t.Fatalf("node %d got messages twice, out of order or after a silent gap: %v", i, got)
					}
				}
				if complete := err == nil && len(got) == 401; !complete && !errors.Is(err, pubsub.ErrLagged) {
					t.Fatalf("node %d has missed messages: %v, error %v", i, got, err)
				}
				inboxes[i] = subscribe(t, w.On(i), numbers, "a")
			}
			check(t, numbers.Publish(w.On(0), "a", 401))
			settle()
			for _, in := range inboxes {
				expect(t, in, 401)
			}
		})
	}
}
