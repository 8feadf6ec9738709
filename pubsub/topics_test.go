// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/pubsub"
)

func TestOrderPerPublisher(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		const publishers, each = 10, 300
		var inboxes []*inbox[int]
		for i := range 5 {
			inboxes = append(inboxes, subscribe(t, w.On(i), numbers, "a"))
		}
		otherTopic, otherFamily := subscribe(t, w.On(1), numbers, "b"), subscribe(t, w.On(1), texts, "a")
		var work sync.WaitGroup
		for p := range publishers {
			work.Go(func() {
				for n := range each {
					if err := numbers.Publish(w.On(p%5), "a", p*each+n); err != nil {
						t.Error(err)
					}
				}
			})
		}
		work.Wait()
		settle()
		for _, in := range inboxes {
			got, _, err := in.take()
			if err != nil || len(got) != publishers*each {
				t.Fatalf("got %d messages, error %v", len(got), err)
			}
			var next [publishers]int
			for _, v := range got {
				if v%each != next[v/each] {
					t.Fatalf("publisher %d: got %d, want %d", v/each, v%each, next[v/each])
				}
				next[v/each]++
			}
		}
		expect(t, otherTopic)
		expect(t, otherFamily)
	})
}

func TestOneMessagePerSubscribedNode(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		const size = 20_000
		text := strings.Repeat("x", size)
		ctx, unsubscribe := context.WithCancel(w.On(1))
		defer unsubscribe()
		var inboxes []*inbox[string]
		for range 50 {
			inboxes = append(inboxes, subscribe(t, ctx, texts, "a"))
		}
		inboxes = append(inboxes, subscribe(t, w.On(2), texts, "a"))
		subscribe(t, w.On(3), texts, "b") // node 4 does not use the package
		publish := func(exact bool, copies ...int) {
			t.Helper()
			before := w.sent(0)
			check(t, texts.Publish(w.On(0), "a", text))
			settle()
			for i, want := range copies {
				n := w.sent(0)[name(i+1)] - before[name(i+1)]
				if n/size != want || exact && want == 0 && n != 0 {
					t.Errorf("node %d was sent %d bytes, want %d copies of %d bytes", i+1, n, want, size)
				}
			}
		}
		publish(false, 1, 1, 0, 0) // the first use on node 0, which also greets the other nodes
		publish(true, 1, 1, 0, 0)
		for _, in := range inboxes {
			expect(t, in, text, text)
		}
		unsubscribe()
		settle()
		publish(true, 0, 1, 0, 0)
	})
}

func TestSubscribeCoversLaterMessages(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		w.Delay(name(0), name(1), 100*time.Millisecond, 100*time.Millisecond)
		for i := range 3 {
			topic := fmt.Sprint(i)
			in := subscribe(t, w.On(1), numbers, topic)
			check(t, numbers.Publish(w.On(0), topic, i))
			pass(time.Second)
			expect(t, in, i)
		}
	})
}

type (
	shape  interface{ area() int }
	square struct{ Side int }
	line   struct {
		SKU  string
		Tags []string
	}
	order struct {
		At     time.Time
		Addr   netip.Addr
		Lines  []line
		Totals map[string]int64
		Gift   *line
		Raw    []byte
		Shape  shape
		Server banyan.Ref[*relay]
	}
)

func (s square) area() int { return s.Side * s.Side }

var orders = pubsub.NewTopics[*order]("orders")

func init() {
	banyan.RegisterType[square]()
	banyan.RegisterCall[forward]("%pubsub_test_forward")
}

// relay publishes from its turn.
type relay struct{}

type forward struct{ N int }

func (m forward) Call(_ *relay, self *banyan.Self) (bool, error) {
	return true, numbers.Publish(self, "a", m.N)
}

func TestEachSubscriberOwnsItsCopy(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		server, err := banyan.SpawnState(w.Node(name(0)), &relay{})
		check(t, err)
		newOrder := func() *order {
			return &order{At: time.Unix(1700000000, 0).UTC(), Addr: netip.MustParseAddr("192.0.2.1"),
				Lines: []line{{"tea", []string{"green"}}}, Totals: map[string]int64{"eur": math.MaxInt64},
				Gift: &line{SKU: "cup"}, Raw: []byte{0, 255}, Shape: square{2}}
		}
		modify := func(o *order) {
			o.Lines[0].Tags[0] = ""
			o.Totals["eur"] = 0
			o.Gift.SKU = ""
			o.Raw[0] = 1
		}
		var subs []*pubsub.Subscription[*order]
		for _, i := range []int{0, 0, 1, 1} {
			sub, err := orders.Subscribe(w.On(i), "a")
			check(t, err)
			subs = append(subs, sub)
		}
		sent := newOrder()
		sent.Server = server
		check(t, orders.Publish(w.On(0), "a", sent))
		modify(sent)
		check(t, orders.Publish(w.On(0), "a", nil))
		settle()
		for i, sub := range subs {
			n := 0
			for got, err := range sub.All() {
				check(t, err)
				n++
				if got == nil {
					break
				}
				_, err = banyan.Call(w.On(i/2), got.Server, forward{})
				check(t, err)
				got.Server = banyan.Ref[*relay]{}
				if !reflect.DeepEqual(got, newOrder()) || got.Shape.area() != 4 {
					t.Fatalf("subscriber %d got %+v", i, got)
				}
				modify(got)
			}
			if n != 2 {
				t.Fatalf("subscriber %d got %d messages", i, n)
			}
		}
	})
}

func TestFirstUseInConcurrentHandlers(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		in := subscribe(t, w.On(1), numbers, "a")
		var work sync.WaitGroup
		for range 4 {
			server, err := banyan.SpawnState(w.Node(name(0)), &relay{})
			check(t, err)
			work.Go(func() {
				if _, err := banyan.Call(w.On(2), server, forward{7}); err != nil {
					t.Error(err)
				}
			})
		}
		work.Wait()
		settle()
		expect(t, in, 7, 7, 7, 7)
	}, banyantest.NodeOptions(banyan.WithWorkers(1)))
}

func TestSlowSubscriber(t *testing.T) {
	for _, c := range []struct{ size, fits int }{{1, 4096}, {1<<20 - 10, 8}} {
		fiveNodes(t, func(t *testing.T, w world) {
			text := strings.Repeat("x", c.size)
			fast := subscribe(t, w.On(1), texts, "a")
			late, err := texts.Subscribe(w.On(1), "a")
			check(t, err)
			slow, err := texts.Subscribe(w.On(1), "a")
			check(t, err)
			for range c.fits {
				check(t, texts.Publish(w.On(0), "a", text))
			}
			pass(time.Second)
			for _, in := range []*inbox[string]{fast, collect(late)} {
				if got, _, err := in.take(); len(got) != c.fits || err != nil {
					t.Fatalf("got %d of %d messages, error %v", len(got), c.fits, err)
				}
			}
			check(t, texts.Publish(w.On(0), "a", text))
			settle()
			expect(t, fast, text)
			if got, done, err := collect(slow).take(); len(got) > 0 || !done || !errors.Is(err, pubsub.ErrLagged) {
				t.Fatalf("got %d messages, done %v, error %v", len(got), done, err)
			}
		})
	}
}

func TestSlowNode(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		fast, slow := subscribe(t, w.On(1), texts, "a"), subscribe(t, w.On(2), texts, "a")
		quiet := subscribe(t, w.On(2), texts, "b")
		check(t, texts.Publish(w.On(0), "b", "before"))
		settle()
		w.Partition(name(0), name(2)) // shorter than the tick time: the connection stalls, and stays open
		text := strings.Repeat("x", 1<<20-10)
		for range 36 {
			check(t, texts.Publish(w.On(0), "a", text))
			settle()
			expect(t, fast, text)
		}
		local := subscribe(t, w.On(0), texts, "c")
		w.HealAll()
		pass(10 * time.Second)
		if got, _, err := slow.take(); len(got) > 1 || !errors.Is(err, pubsub.ErrLagged) {
			t.Fatalf("got %d messages, error %v", len(got), err)
		}
		again := subscribe(t, w.On(2), texts, "a")
		check(t, texts.Publish(w.On(0), "a", "after"))
		check(t, texts.Publish(w.On(2), "c", "after"))
		settle()
		expect(t, again, "after")
		expect(t, local, "after")
		expect(t, quiet, "before")
	})
}

func TestSlowNodeWithManyTopics(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		var inboxes []*inbox[string]
		for i := range 1100 { // more than a report of lost topics lists
			inboxes = append(inboxes, subscribe(t, w.On(1), texts, fmt.Sprint(i)))
		}
		check(t, texts.Publish(w.On(0), "unused", ""))
		settle()
		w.Partition(name(0), name(1))
		check(t, texts.Publish(w.On(0), "0", "in flight"))
		settle()
		for i := range inboxes {
			check(t, texts.Publish(w.On(0), fmt.Sprint(i), "queued"))
		}
		for range 33 {
			check(t, texts.Publish(w.On(0), "0", strings.Repeat("x", 1<<20-10)))
		}
		settle()
		w.HealAll()
		pass(10 * time.Second)
		for i, in := range inboxes {
			if _, _, err := in.take(); !errors.Is(err, pubsub.ErrLagged) {
				t.Fatalf("topic %d: %v", i, err)
			}
		}
	})
}

func TestFullMailbox(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		in := subscribe(t, w.On(1), numbers, "a")
		check(t, numbers.Publish(w.On(0), "unused", 0))
		settle()
		pid, _ := w.Node(name(1)).Whereis("banyan_pubsub")
		check(t, banyan.Suspend(w.On(1), pid))
		var err error
		for i := 0; i < 100 && err == nil; i++ {
			err = numbers.Publish(w.On(1), "unused", 0)
		}
		if !errors.Is(err, banyan.ErrMailboxFull) {
			t.Fatal(err)
		}
		check(t, numbers.Publish(w.On(0), "a", 1)) // another node retries
		pass(time.Second)
		check(t, banyan.Resume(w.On(1), pid))
		pass(10 * time.Second)
		expect(t, in, 1)
	}, banyantest.NodeOptions(banyan.WithMailbox(banyan.Limits{Messages: 20})))
}

// A batch that times out may or may not have been applied. It is reported, and never repeated.
func TestUnacknowledgedBatch(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		in := subscribe(t, w.On(1), numbers, "a")
		leave := join(t, w.On(0), "ann")
		join(t, w.On(0), "bob")
		settle()
		pid, _ := w.Node(name(1)).Whereis("banyan_pubsub")
		check(t, banyan.Suspend(w.On(1), pid))
		check(t, numbers.Publish(w.On(0), "a", 1))
		settle()
		leave()
		pass(3 * time.Minute)
		check(t, banyan.Resume(w.On(1), pid))
		pass(time.Minute)
		if got, _, err := in.take(); len(got) > 1 || !errors.Is(err, pubsub.ErrLagged) {
			t.Fatalf("got %v, error %v", got, err)
		}
		expectMembers(t, w.On(1), "bob")
	})
}

func TestCloseReleasesEverything(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		ctx, cancel := context.WithCancel(w.On(1))
		defer cancel()
		canceled := subscribe(t, ctx, numbers, "a")
		var subs [3]*pubsub.Subscription[int]
		for i, ctx := range []context.Context{w.On(1), w.On(1), ctx} { // the last is never read
			var err error
			subs[i], err = numbers.Subscribe(ctx, "a")
			check(t, err)
		}
		closed := collect(subs[0])
		join(t, ctx, "ann")
		go func() {
			for range online.Watch(ctx, "room") {
			}
		}()
		check(t, numbers.Publish(w.On(0), "a", 1))
		check(t, numbers.Publish(w.On(0), "a", 2))
		settle()
		for range subs[1].All() {
			break
		}
		subs[0].Close()
		subs[0].Close()
		cancel()
		settle()
		for _, in := range []*inbox[int]{canceled, closed} {
			if got, done, err := in.take(); len(got) != 2 || !done || err != nil {
				t.Errorf("got %v, done %v, error %v", got, done, err)
			}
		}
		for i := range 2 {
			if n := pubsub.Retained(w.Node(name(i))); n != 0 {
				t.Errorf("node %d retains %d items", i, n)
			}
		}
	})
}

func TestIdleCostsNothing(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		for i := range 4 {
			subscribe(t, w.On(i), numbers, "a")
			join(t, w.On(i), "ann")
		}
		settle()
		node := w.Node(name(0))
		pid, _ := node.Whereis("banyan_pubsub")
		before, _ := node.Info(pid)
		calls := friend.Of[banyan.Node]().CallTotals(node)
		pass(time.Hour)
		if after, _ := node.Info(pid); after.Turns != before.Turns || friend.Of[banyan.Node]().CallTotals(node) != calls {
			t.Errorf("%d turns; calls %+v, were %+v", after.Turns-before.Turns, friend.Of[banyan.Node]().CallTotals(node), calls)
		}
	})
}

func TestNodeStop(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		node, ctx := w.Node(name(0)), w.On(0)
		local, remote := subscribe(t, ctx, numbers, "a"), subscribe(t, w.On(1), numbers, "a")
		watched := make(chan error, 1)
		go func() {
			var last error
			for _, last = range online.Watch(ctx, "room") {
			}
			watched <- last
		}()
		settle()
		for n := range 3 {
			check(t, numbers.Publish(ctx, "a", n))
		}
		check(t, node.Stop(t.Context()))
		settle()
		expect(t, remote, 0, 1, 2)
		got, _, err := local.take()
		if len(got) != 3 {
			t.Errorf("got %v", got)
		}
		for i, err := range []error{err, <-watched, numbers.Publish(ctx, "a", 3)} {
			if !errors.Is(err, banyan.ErrNodeStopped) {
				t.Errorf("%d: %v", i, err)
			}
		}
		if pubsub.Running(node) {
			t.Error("the stopped node is still referenced")
		}
	})
}

func TestKilledBrokerIsReplaced(t *testing.T) {
	fiveNodes(t, func(t *testing.T, w world) {
		in := subscribe(t, w.On(0), numbers, "a")
		join(t, w.On(0), "ann")
		join(t, w.On(1), "bob")
		settle()
		pid, _ := w.Node(name(0)).Whereis("banyan_pubsub")
		_, err := banyan.Inspect(w.On(1), pid)
		check(t, err)
		check(t, banyan.SendExit(w.On(0), pid, banyan.ErrKill))
		settle()
		if _, _, err := in.take(); !errors.Is(err, banyan.ErrNoProcess) {
			t.Fatal(err)
		}
		expectMembers(t, w.On(1), "bob")
		expectMembers(t, w.On(0), "bob")
		in = subscribe(t, w.On(0), numbers, "a")
		check(t, numbers.Publish(w.On(1), "a", 1))
		settle()
		expect(t, in, 1)
	})
}

func TestBuildsWithDifferentTypes(t *testing.T) {
	type v1 struct{ Text string }
	type v2 struct{ Text, Author string }
	fiveNodes(t, func(t *testing.T, w world) {
		old := subscribe(t, w.On(1), pubsub.NewTopics[v1]("posts"), "a")
		wrong := subscribe(t, w.On(2), pubsub.NewTopics[int]("posts"), "a")
		check(t, pubsub.NewTopics[v2]("posts").Publish(w.On(0), "a", v2{"hello", "ann"}))
		_, err := pubsub.NewPresence[int]("online").Join(w.On(0), "room", "ann", 1)
		check(t, err)
		join(t, w.On(1), "bob")
		settle()
		expect(t, old, v1{"hello"})
		if _, done, err := wrong.take(); !done || err == nil || !strings.Contains(err.Error(), "decode as int") {
			t.Errorf("done %v, error %v", done, err)
		}
		if got, err := online.List(w.On(1), "room"); len(got) != 2 || got[1].Meta != "meta of bob" || err == nil {
			t.Errorf("got %v, error %v", got, err)
		}
	})
}

func second[T any](_ T, err error) error { return err }

func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := banyantest.Node(t).Context(context.Background())
		long := strings.Repeat("x", 256)
		var watchErr error
		for _, watchErr = range online.Watch(ctx, long) {
		}
		var sub *pubsub.Subscription[int]
		var leave func()
		for i := range 100_000 {
			var err1, err2 error
			sub, err1 = numbers.Subscribe(ctx, fmt.Sprint(i))
			leave, err2 = online.Join(ctx, long[1:], long[1:], "")
			if err1 != nil || err2 != nil {
				t.Fatal(i, err1, err2)
			}
		}
		for _, c := range []struct {
			err  error
			text string
		}{
			{numbers.Publish(ctx, long, 1), "topic has 256"},
			{second(numbers.Subscribe(ctx, long)), "topic has 256"},
			{second(online.Join(ctx, long, "ann", "")), "topic has 256"},
			{second(online.List(ctx, long)), "topic has 256"},
			{watchErr, "topic has 256"},
			{texts.Publish(ctx, "a", strings.Repeat("x", 1<<20)), "encoded message"},
			{second(online.Join(ctx, "a", long, "")), "member ID"},
			{second(online.Join(ctx, "a", "ann", strings.Repeat("x", 4<<10))), "encoded metadata"},
			{second(online.Join(ctx, "a", "ann", "")), "100000 members"},
			{second(numbers.Subscribe(ctx, "a")), "100000 topics"},
		} {
			if !errors.Is(c.err, pubsub.ErrLimit) || !strings.Contains(c.err.Error(), c.text) {
				t.Errorf("got %v, want ErrLimit with %q", c.err, c.text)
			}
		}
		sub.Close()
		leave()
		check(t, second(numbers.Subscribe(ctx, "a")))
		check(t, second(online.Join(ctx, "a", "ann", "")))
	})
}

func TestInvalidUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := numbers.Publish(t.Context(), "a", 1); !errors.Is(err, banyan.ErrNoNode) {
			t.Error(err)
		}
		ctx, cancel := context.WithCancel(banyantest.Node(t).Context(t.Context()))
		if err := pubsub.NewTopics[float64]("floats").Publish(ctx, "a", math.NaN()); err == nil {
			t.Error("published a value that cannot be encoded")
		}
		cancel()
		for _, err := range []error{second(numbers.Subscribe(ctx, "a")), second(online.Join(ctx, "a", "ann", ""))} {
			if !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}
	})
	for i, declare := range []func(){
		func() { pubsub.NewTopics[int]("") },
		func() { pubsub.NewTopics[struct{ C chan int }]("channels") },
		func() { pubsub.NewPresence[func()]("functions") },
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("declaration %d did not panic", i)
				}
			}()
			declare()
		}()
	}
}
