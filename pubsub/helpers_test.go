// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/pubsub"
)

var (
	numbers = pubsub.NewTopics[int]("numbers")
	texts   = pubsub.NewTopics[string]("texts")
	online  = pubsub.NewPresence[string]("online")
)

// world is five connected nodes in virtual time, without package cluster.
type world struct {
	*banyantest.Sim
	t *testing.T
}

func name(i int) string { return fmt.Sprintf("n%d@sim", i) }

func fiveNodes(t *testing.T, f func(*testing.T, world), opts ...banyantest.ClusterOption) {
	synctest.Test(t, func(t *testing.T) {
		opts = append(opts, banyantest.Nodes(name(0), name(1), name(2), name(3), name(4)))
		w := world{banyantest.Cluster(t, opts...), t}
		w.Connect()
		f(t, w)
	})
}

func (w world) On(i int) context.Context { return w.Node(name(i)).Context(w.t.Context()) }

// sent returns how many bytes each other node has received from a node so far.
func (w world) sent(from int) map[string]int {
	bytes := map[string]int{}
	for _, l := range w.Node(name(from)).Transport().(*dist.Transport).Links() {
		bytes[string(l.Node)] = int(l.BytesOut)
	}
	return bytes
}

// pass lets virtual time go by.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func settle() { pass(100 * time.Millisecond) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// inbox collects what a subscription yields.
type inbox[T any] struct {
	mu   sync.Mutex
	got  []T
	err  error
	done bool
}

func subscribe[T any](t *testing.T, ctx context.Context, f *pubsub.Topics[T], topic string) *inbox[T] {
	t.Helper()
	sub, err := f.Subscribe(ctx, topic)
	check(t, err)
	return collect(sub)
}

func collect[T any](sub *pubsub.Subscription[T]) *inbox[T] {
	in := &inbox[T]{}
	go func() {
		for msg, err := range sub.All() {
			in.mu.Lock()
			in.err = err
			if err == nil {
				in.got = append(in.got, msg)
			}
			in.mu.Unlock()
		}
		in.mu.Lock()
		defer in.mu.Unlock()
		in.done = true
	}()
	return in
}

// take returns the messages since the last take, and the state of the loop.
func (in *inbox[T]) take() (got []T, done bool, err error) {
	synctest.Wait()
	in.mu.Lock()
	defer in.mu.Unlock()
	got, in.got = in.got, nil
	return got, in.done, in.err
}

// expect checks that a subscription is open and has received exactly these messages since the last check.
func expect[T comparable](t *testing.T, in *inbox[T], want ...T) {
	t.Helper()
	if got, done, err := in.take(); done || !slices.Equal(got, want) {
		t.Fatalf("got %.200s, done %v, error %v; want %.200s", fmt.Sprint(got), done, err, fmt.Sprint(want))
	}
}

func join(t *testing.T, ctx context.Context, id string) (leave func()) {
	t.Helper()
	leave, err := online.Join(ctx, "room", id, "meta of "+id)
	check(t, err)
	return leave
}

func expectMembers(t *testing.T, ctx context.Context, want string) {
	t.Helper()
	members, err := online.List(ctx, "room")
	check(t, err)
	var ids []string
	for _, m := range members {
		ids = append(ids, m.ID)
	}
	if got := strings.Join(ids, " "); got != want {
		t.Fatalf("%s lists %q, want %q", banyan.NodeOf(ctx).Name(), got, want)
	}
}
