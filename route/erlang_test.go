// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/route"
)

// A server of an Erlang node is a target like any other, though that node is none for a pool.
func TestRouterCallsErlang(t *testing.T) {
	needs.Time(t)
	port := erltest.FreePort(t)
	e := erltest.Start(t, "routee", port, "monster")
	n, err := banyan.Start("router@127.0.0.1", banyan.WithTransport(dist.New(dist.Config{Cookie: "monster",
		Names: &dist.EPMD{Port: port, Retry: 50 * time.Millisecond}})))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Stop(context.Background()) })
	if err := n.Connect(t.Context(), banyan.Atom(e.Name)); err != nil {
		t.Fatal(err)
	}
	probe := banyantest.NewProbe(t, n, banyan.Name("probe"))
	const doubler = "fun() -> receive {'$gen_call', From, N} -> gen_server:reply(From, 2 * N) end end"
	e.Eval(t, fmt.Sprintf("{probe, '%s'} ! spawn(%s)", n.Name(), doubler))
	server, err := banyan.RefOf[banyan.Foreign](n, banyantest.Expect[banyan.PID](probe, time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	r := route.New(n, banyan.Refs(server))
	if v, err := banyan.Call(outside(n), r, banyan.Ask[int]{Term: 21}, banyan.Timeout(time.Minute)); v != 42 {
		t.Error(v, err)
	}
	if list := route.Links(n).List(); len(list) != 1 {
		t.Errorf("the nodes for a pool are %v", list)
	}
}
