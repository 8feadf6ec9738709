// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

type packer struct{}

type pack struct{}

func (pack) Call(*packer, *banyan.Self) (string, error) { return "packed", nil }

func init() {
	banyan.RegisterCall[pack]("ops_test.pack")
	route.Register("packers", newPacker)
}

func newPacker(context.Context, *banyan.Self) (*packer, error) { return &packer{}, nil }

// A pool says how many workers run and where, a router whom it chooses among and what became of its messages, also
// to who asks another node.
func TestPoolsAndRouters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		sim.Connect("a@sim", "b@sim")
		a, b := sim.Node("a@sim"), sim.Node("b@sim")
		if _, err := supervisor.New("shop", supervisor.OneForOne, route.Pool("packers", newPacker, 4)).Start(a); err != nil {
			t.Fatal(err)
		}
		<-time.After(10 * time.Second) // the workers spread
		r := route.New(a, route.Workers[*packer]("packers", ""))
		unused := route.New(b, banyan.Refs[*packer](), route.Named("spare"))
		for range 10 {
			if _, err := banyan.Call(a.Context(t.Context()), r, pack{}); err != nil {
				t.Fatal(err)
			}
		}
		v, ctx := ops.Through(b.Name()), b.Context(t.Context())

		pools, err := v.Pools(ctx, "")
		if err != nil || len(pools.Rows) != 1 || pools.Rows[0].Name != "packers" || pools.Rows[0].Running() != 4 || len(pools.Rows[0].On) != 2 || pools.Rows[0].Why != "" {
			t.Errorf("%+v, %v", pools, err)
		}
		routers, err := v.Routers(ctx, "")
		if err != nil || len(routers.Rows) != 2 || len(routers.Silent) != 0 {
			t.Fatalf("%+v, %v", routers, err)
		}
		if x := routers.Rows[0]; x.Node != "a@sim" || x.Name != "workers of packers" || x.Kind != "*ops_test.packer" || x.Policy != "adaptive" || x.Targets() != 4 || x.Sent != 10 || x.Answered != 10 || x.Out != 0 {
			t.Errorf("%+v", x)
		}
		if x := routers.Rows[1]; x.Node != "b@sim" || x.Name != "spare" || x.Targets() != 0 || x.Sent != 0 || unused.Stats().Sent != 0 {
			t.Errorf("%+v", x)
		}
	})
}
