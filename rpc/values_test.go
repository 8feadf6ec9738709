// SPDX-License-Identifier: Apache-2.0

package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/rpc"
)

type (
	valueRecord struct{ Value any }
	valueArgs   struct{ Value any }
	// valueServer reports each value that it receives, and replies with it.
	valueServer struct{ got chan any }
	valueText   struct{}
)

var spawnedWith chan any

func (s *valueServer) Info(_ *banyan.Self, m any) error { s.got <- m; return nil }

func (s *valueServer) TermCast(_ *banyan.Self, m any) error { s.got <- m; return nil }

func (s *valueServer) TermCall(_ *banyan.Self, m any) (any, error) { s.got <- m; return m, nil }

func (valueText) Call(*valueServer, *banyan.Self) (string, error) { return "text", nil }

func init() {
	banyan.RegisterType[valueRecord]("value_record")
	banyan.RegisterCall[valueText]("value_text")
	banyan.RegisterSpawnArgs("value_server", func(_ context.Context, _ *banyan.Self, a valueArgs) (*valueServer, error) {
		spawnedWith <- a.Value
		return &valueServer{}, nil
	})
}

// valueRoute sends v to the node a@sim, and returns the reply, or else v.
type valueRoute struct {
	name    string
	replies bool
	send    func(ctx context.Context, v any) (any, error)
}

func valueRoutes() []valueRoute {
	const node = "a@sim"
	server := banyan.At[banyan.Foreign]("values", node)
	return []valueRoute{
		{"Send", false, func(ctx context.Context, v any) (any, error) { return v, banyan.SendName(ctx, "values", node, v) }},
		{"Tell", false, func(ctx context.Context, v any) (any, error) {
			return v, banyan.Cast(ctx, server, banyan.Tell{Term: v})
		}},
		{"Ask", true, func(ctx context.Context, v any) (any, error) {
			return banyan.Call(ctx, server, banyan.Ask[any]{Term: v})
		}},
		{"SpawnFunc", false, func(ctx context.Context, v any) (any, error) {
			_, err := banyan.SpawnFunc(ctx, node, "values", "spawned", []any{v})
			return v, err
		}},
		{"SpawnAtArgs", false, func(ctx context.Context, v any) (any, error) {
			_, err := banyan.SpawnAtArgs[*valueServer](ctx, node, "value_server", valueArgs{v})
			return v, err
		}},
		{"rpc.Call", true, func(ctx context.Context, v any) (any, error) {
			return rpc.Call[any](ctx, node, "values", "echo", v)
		}},
		{"rpc.Async", true, func(ctx context.Context, v any) (any, error) {
			return rpc.Async[any](ctx, node, "values", "raw", v).Await(ctx)
		}},
		{"rpc.MultiCall", true, func(ctx context.Context, v any) (any, error) {
			for o := range rpc.MultiCall[any](ctx, []banyan.Atom{node}, "values", "echo", v) {
				return o.Value, o.Err
			}
			return nil, errors.New("no outcome")
		}},
		{"rpc.BlockCall", true, func(ctx context.Context, v any) (any, error) {
			return rpc.BlockCall[any](ctx, node, "values", "echo", v)
		}},
		{"rpc.Cast", false, func(ctx context.Context, v any) (any, error) {
			return v, rpc.Cast(ctx, node, "values", "echo", v)
		}},
	}
}

// valueNodes starts two nodes that are not connected yet. a@sim reports the values that it receives.
func valueNodes(t *testing.T) (*banyantest.Sim, chan any) {
	sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
	a, got := sim.Node("a@sim"), make(chan any, 1)
	spawnedWith = got
	a.Export("values", "spawned", 1, func(_ *banyan.Self, args []any) error { got <- args[0]; return nil })
	_, spawnErr := banyan.SpawnState(a, &valueServer{got}, banyan.Name("values"))
	_, startErr := rpc.Start(a,
		rpc.Func1("values", "echo", func(_ context.Context, v any) (any, error) { got <- v; return v, nil }),
		rpc.Raw("values", "raw", 1, func(_ context.Context, v []any) (any, error) { got <- v[0]; return v[0], nil }),
		rpc.Func1("values", "time", func(_ context.Context, v time.Time) (time.Time, error) { return v, nil }))
	if err := errors.Join(spawnErr, startErr); err != nil {
		t.Fatal(err)
	}
	return sim, got
}

func TestValuesMeanTheSameOnEveryNode(t *testing.T) {
	values := []any{"text", true, int64(7), uint8(1), 1, 2.5, nil, []byte("a"), etf.Atom("true"), time.Second,
		[]string{"a"}, []any{"a", false}, map[string]any{"a": int32(1)}, valueRecord{"a"}, &valueRecord{true},
		etf.Tuple{etf.Atom("a"), 1}}
	for _, route := range valueRoutes() {
		for _, from := range []string{"a@sim", "b@sim"} {
			synctest.Test(t, func(t *testing.T) {
				sim, got := valueNodes(t)
				for _, v := range values { // the first is sent before the peer's hello has arrived
					reply, err := route.send(sim.Node(from).Context(t.Context()), v)
					if err != nil {
						t.Fatalf("%s of %#v from %s: %v", route.name, v, from, err)
					}
					if arrived := <-got; !reflect.DeepEqual(arrived, v) || !reflect.DeepEqual(reply, v) {
						t.Errorf("%s of %#v from %s: arrived as %#v, reply %#v", route.name, v, from, arrived, reply)
					}
				}
			})
		}
	}
}

func TestRepliesKeepTheirTypes(t *testing.T) {
	for _, from := range []string{"a@sim", "b@sim"} {
		synctest.Test(t, func(t *testing.T) {
			sim, _ := valueNodes(t)
			ctx, server := sim.Node(from).Context(t.Context()), banyan.At[banyan.Foreign]("values", "a@sim")
			if got, err := banyan.Call(ctx, server, banyan.Ask[any]{Term: etf.Atom("value_text")}); got != "text" {
				t.Errorf("Ask of a registered call from %s: got %#v, %v", from, got, err)
			}
			sent := time.Unix(5, 6).In(time.FixedZone("X", 3600))
			if got, err := rpc.Call[time.Time](ctx, "a@sim", "values", "time", sent); fmt.Sprint(got) != fmt.Sprint(sent) {
				t.Errorf("rpc from %s: got %v, %v", from, got, err)
			}
		})
	}
}

func TestOlderNodesGetTerms(t *testing.T) {
	for _, route := range valueRoutes() {
		synctest.Test(t, func(t *testing.T) {
			sim, got := valueNodes(t)
			protocol.Pretend(sim.Node("a@sim"), protocol.KeepsTypes-1)
			ctx := sim.Node("b@sim").Context(t.Context())
			for _, v := range []any{"text", true, int64(7), valueRecord{"a"}} {
				want, _ := etf.TermOf(v)
				if _, err := route.send(ctx, v); err != nil {
					t.Fatalf("%s of %#v: %v", route.name, v, err)
				}
				if arrived := <-got; !reflect.DeepEqual(arrived, want) {
					t.Errorf("%s of %#v: arrived as %#v", route.name, v, arrived)
				}
			}
		})
		synctest.Test(t, func(t *testing.T) {
			sim, _ := valueNodes(t)
			protocol.Pretend(sim.Node("b@sim"), protocol.KeepsTypes-1)
			reply, err := route.send(sim.Node("b@sim").Context(t.Context()), "text")
			if route.replies && !reflect.DeepEqual(reply, []byte("text")) {
				t.Errorf("%s from an older node: got %#v, %v", route.name, reply, err)
			}
		})
	}
}
