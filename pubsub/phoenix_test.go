// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/pubsub"
)

type phoenixTick struct{ Seq int }

// phoenixPool does on the wire what Phoenix.PubSub 2.2 does for App.PubSub with pool_size: 4. Its workers pass what
// they get to the process that evaluates the test's expressions.
const phoenixPool = `Test = self(), pg:start('Elixir.Phoenix.PubSub'),
	Groups = ['Elixir.App.PubSub.Adapter', 'Elixir.App.PubSub.Adapter_2', 'Elixir.App.PubSub.Adapter_3', 'Elixir.App.PubSub.Adapter_4'],
	put(groups, Groups),
	Loop = fun L() -> receive {forward_to_local, T, M, 'Elixir.Phoenix.PubSub'} -> Test ! {T, M}, L() end end,
	[begin P = spawn(Loop), register(G, P), pg:join('Elixir.Phoenix.PubSub', G, P) end || G <- Groups], ok`

func TestErlangPhoenixPubSub(t *testing.T) {
	needs.Time(t)
	const cookie, total, window = "a-secret-of-this-test", 10_000, 1000
	port := erltest.FreePort(t)
	e := erltest.Start(t, "phoenix", port, cookie)
	if got := e.Eval(t, phoenixPool); got != "ok" {
		t.Fatal(got)
	}
	ticks := pubsub.NewPhoenixTopics[phoenixTick]("App.PubSub")
	var nodes []*banyan.Node
	var contexts []context.Context
	for _, name := range []string{"a@127.0.0.1", "b@127.0.0.1"} {
		keep := []banyan.Atom{banyan.Atom(e.Name)}
		if len(nodes) > 0 {
			keep = append(keep, nodes[0].Name())
		}
		n, err := banyan.Start(name, banyan.WithTransport(dist.New(dist.Config{Cookie: cookie, Names: &dist.EPMD{Port: port}, Keep: keep})))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Stop(context.Background())
		for _, peer := range keep {
			if err := n.Connect(t.Context(), peer); err != nil {
				t.Fatal(err)
			}
		}
		nodes, contexts = append(nodes, n), append(contexts, n.Context(t.Context()))
	}
	var readers []func() (phoenixTick, error, bool)
	subscribeAll := func() {
		readers = nil
		for _, ctx := range contexts {
			sub, err := ticks.Subscribe(ctx, "room")
			if err != nil {
				t.Fatal(err)
			}
			next, stop := iter.Pull2(sub.All())
			t.Cleanup(stop)
			readers = append(readers, next)
		}
	}
	subscribeAll()
	receive := func(from int) { // each once, and in order
		t.Helper()
		for node, next := range readers {
			for seq := from; seq < from+window; seq++ {
				if got, err, _ := next(); got.Seq != seq || err != nil {
					t.Fatalf("node %d got %v, want %d: %v", node, got, seq, err)
				}
			}
		}
	}
	exchange := func(count int) {
		t.Helper()
		e.Until(t, "[length(pg:get_members('Elixir.Phoenix.PubSub', G)) || G <- get(groups)]", "[3,3,3,3]")
		for from := 0; from < count; from += window {
			e.Eval(t, fmt.Sprintf(`G = lists:nth(%d, get(groups)), [P ! {forward_to_local, <<"room">>, #{seq => I}, 'Elixir.Phoenix.PubSub'} ||
				I <- lists:seq(%d, %d), P <- pg:get_members('Elixir.Phoenix.PubSub', G), node(P) =/= node()], ok`, from/window%4+1, from, from+window-1))
			receive(from)
		}
		for from := 0; from < count; from += window {
			for seq := range window {
				if err := ticks.Publish(contexts[0], "room", phoenixTick{from + seq}); err != nil {
					t.Fatal(err)
				}
			}
			receive(from)
		}
		if got := e.Eval(t, fmt.Sprintf(`Want = lists:seq(0, %d),
			Want =:= [receive {<<"room">>, #{seq := I}} -> I after 20000 -> exit(missing) end || _ <- Want]`, count-1)); got != "true" {
			t.Fatalf("Elixir's messages: %s", got)
		}
	}
	exchange(total)

	e.Eval(t, `Ms = [monitor(process, P) || P <- pg:get_members('Elixir.Phoenix.PubSub', hd(get(groups))), node(P) =/= node()],
		[disconnect_node(N) || N <- nodes(hidden)], [receive {'DOWN', M, _, _, _} -> ok end || M <- Ms], sys:get_state('Elixir.Phoenix.PubSub'), ok`)
	for node, next := range readers {
		if _, err, _ := next(); !errors.Is(err, pubsub.ErrLagged) {
			t.Fatalf("after the connection was closed, node %d got %v", node, err)
		}
	}
	subscribeAll()
	exchange(window)

	e.Eval(t, `[[{'Elixir.App.PubSub.Adapter_3', N} ! {forward_to_local, <<"room">>, #{seq => I}, x} || I <- lists:seq(0, 999)] || N <- nodes(hidden)], ok`)
	receive(0) // direct_broadcast

	e.Eval(t, `[exit(P, kill) || P <- pg:get_members('Elixir.Phoenix.PubSub', hd(get(groups))), node(P) =/= node()], ok`)
	if _, err, _ := readers[0](); !errors.Is(err, pubsub.ErrLagged) {
		t.Errorf("a subscriber of a killed bridge got %v", err)
	}
}
