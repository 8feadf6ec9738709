// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"log/slog"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// busyLoad is shared by the entities of one test.
type busyLoad struct {
	stop    atomic.Bool
	blocked sync.WaitGroup // done when all fetchers are in their handlers
}

type cruncher struct{ load *busyLoad }

type crunch struct{}

func (crunch) Cast(c *cruncher, self *banyan.Self) error {
	for began := time.Now(); time.Since(began) < 20*time.Millisecond; {
		continue
	}
	if !c.load.stop.Load() {
		banyan.CastAfter(self, 0, crunch{})
	}
	return nil
}

type fetcher struct{ load *busyLoad }

type fetchTogether struct{}

func init() {
	banyan.RegisterCast[crunch]("%crunch")
	banyan.RegisterCall[fetchTogether]("%fetch_together")
}

func (fetchTogether) Call(f *fetcher, _ *banyan.Self) (bool, error) {
	f.load.blocked.Done()
	f.load.blocked.Wait()
	return true, nil
}

// startRealNode starts a cluster of one node in real time, because virtual time stops while a handler computes.
func startRealNode(t *testing.T, placed ...place.Placed) context.Context {
	const name = "busy@127.0.0.1"
	transport := dist.New(dist.Config{
		Cookie: "busy",
		Listen: "127.0.0.1:0",
		Names:  &dist.EPMD{Port: 14391, Listen: "127.0.0.1"},
	})
	node, err := banyan.Start(name, banyan.WithLogger(slog.New(slog.DiscardHandler)), banyan.WithTransport(transport))
	if err != nil {
		t.Fatal(err)
	}
	ctx := node.Context(context.Background())
	t.Cleanup(func() { _ = node.Stop(ctx) })
	members, err := cluster.Start(ctx, node, cluster.Config{Secret: "busy", Listen: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	store, err := db.Start(ctx, node, db.Options{Expect: []banyan.Atom{name}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	if _, err := place.Start(ctx, members, store, placed...); err != nil {
		t.Fatal(err)
	}
	return ctx
}

// New entities start, and all block at the same time, while the entities of another kind keep both CPUs busy.
func TestEntitiesBlockTogetherOnBusyNode(t *testing.T) {
	needs.GoroutineStates(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	const each = 200
	var load busyLoad
	crunchers := place.Entities("cruncher", func(context.Context, *banyan.Self) (*cruncher, error) {
		return &cruncher{&load}, nil
	}, place.Unsaved())
	fetchers := place.Entities("fetcher", func(context.Context, *banyan.Self) (*fetcher, error) {
		return &fetcher{&load}, nil
	}, place.Unsaved())
	ctx := startRealNode(t, crunchers, fetchers)
	defer load.stop.Store(true)
	for key := range each {
		if err := banyan.Cast(ctx, crunchers.Of(strconv.Itoa(key)), crunch{}); err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	load.blocked.Add(each)
	var calls sync.WaitGroup
	for key := range each {
		calls.Go(func() {
			_, err := banyan.Call(ctx, fetchers.Of(strconv.Itoa(key)), fetchTogether{}, banyan.Timeout(time.Minute))
			if err != nil {
				t.Errorf("fetcher %d: %v", key, err)
			}
		})
	}
	calls.Wait()
	t.Logf("%d entities started and blocked in %v", each, time.Since(began))
}
