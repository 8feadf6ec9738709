// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// BenchmarkCall compares calls to placed processes with calls to plain ones, on this node and on another one.
func BenchmarkCall(b *testing.B) {
	names := []banyan.Atom{"bench1@127.0.0.1", "bench2@127.0.0.1"}
	start := func(context.Context, *banyan.Self) (*till, error) { return &till{}, nil }
	single := map[banyan.Atom]*place.Single[*till]{}
	placed := []place.Placed{place.Tree("bench", supervisor.OneForOne,
		place.Child(supervisor.Worker("till", start), place.Count(2), place.Spread(route.Node)))}
	tree := placed[0].(*place.Supervisor)
	for _, n := range names {
		single[n] = place.Singleton("on "+string(n), start, place.Unsaved(), place.Prefer(n))
		placed = append(placed, single[n])
	}
	ctxs := map[banyan.Atom]context.Context{}
	var mu sync.Mutex
	var work sync.WaitGroup
	seed := ""
	for _, name := range names {
		node, err := banyan.Start(string(name), banyan.WithLogger(slog.New(slog.DiscardHandler)), banyan.WithTransport(
			dist.New(dist.Config{Cookie: "bench", Listen: "127.0.0.1:0", Names: &dist.EPMD{Port: 14372, Listen: "127.0.0.1"}})))
		if err != nil {
			b.Fatal(err)
		}
		ctx := node.Context(context.Background())
		b.Cleanup(func() { _ = node.Stop(ctx) })
		cfg := cluster.Config{Secret: "bench", Listen: "127.0.0.1:0"}
		if seed != "" {
			cfg.Discovery = []cluster.Discovery{discover.Static(seed)}
		}
		c, err := cluster.Start(ctx, node, cfg)
		if err != nil {
			b.Fatal(err)
		}
		seed = c.Addr()
		ctxs[name] = ctx
		if _, err := banyan.Spawn(node, start, banyan.Name("plain")); err != nil {
			b.Fatal(err)
		}
		work.Go(func() {
			d, err := db.Start(ctx, node, db.Options{Expect: names})
			if err == nil {
				b.Cleanup(func() { _ = d.Close() })
				_, err = place.Start(ctx, c, d, placed...)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				b.Error(err)
			}
		})
	}
	work.Wait()
	if b.Failed() {
		return
	}
	here := ctxs[names[0]]
	time.Sleep(5 * time.Second) //lint:sleep until each has its place
	children := map[banyan.Atom]banyan.Dest[*till]{}
	for i := range 2 {
		e, err := tree.Explain(here, fmt.Sprint("till/", i))
		if err != nil {
			b.Fatal(err)
		}
		children[e.Node] = place.To[*till](tree, "till", i)
	}
	for _, n := range names {
		where := "local"
		if n != names[0] {
			where = "remote"
		}
		plain, err := banyan.At[*till]("plain", n).Resolve(here)
		if err != nil {
			b.Fatal(err)
		}
		for _, to := range []struct {
			what string
			dest banyan.Dest[*till]
		}{{"plain", plain}, {"singleton", single[n]}, {"child", children[n]}} {
			b.Run(where+"/"+to.what, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if _, err := banyan.Call(here, to.dest, pay{1, 1}); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
