// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/place"
)

var turns = flag.Int("turns", 0, "compare stored calls with plain updates so many times")

// counter is an entity.
type counter struct{ N int }

type count struct{}

func init() { banyan.RegisterCall[count]("%against_count") }

func (count) Call(c *counter, _ *banyan.Self) (int, error) {
	c.N++
	return c.N, nil
}

// TestAgainstPlain says how many calls of 256 entities are stored in a second, beside updates of one row by pgx alone.
func TestAgainstPlain(t *testing.T) {
	if *turns == 0 {
		t.Skip("it needs -turns 5")
	}
	const many, total = 256, 5000
	s := pgtest.New(t, "fsync=on")
	ctx := t.Context()
	pool, err := pgxpool.New(ctx, s.URL+"&pool_max_conns=32")
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	store, err := New(ctx, pool, "counters")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pool.Exec(ctx, `CREATE TABLE plain (name text PRIMARY KEY, data bytea, state jsonb)`); err != nil {
		t.Fatal(err)
	}
	port := erltest.FreePort(t)
	node, err := banyan.Start("postgres@127.0.0.1", banyan.WithLogger(slog.New(slog.DiscardHandler)),
		banyan.WithTransport(dist.New(dist.Config{Cookie: "a cookie of this test", Listen: "127.0.0.1:0", Names: &dist.EPMD{Port: port, Listen: "127.0.0.1"}})))
	if err != nil {
		t.Fatal(err)
	}
	ctx = node.Context(ctx)
	defer func() { _ = node.Stop(context.Background()) }() // the figures are there
	c, err := cluster.Start(ctx, node, cluster.Config{Secret: "a secret of this test", Listen: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	d, err := db.Start(ctx, node, db.Options{Expect: []banyan.Atom{node.Name()}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	kind := place.Entities("counter", func(context.Context, *banyan.Self) (*counter, error) { return &counter{}, nil }, place.Saved(store))
	p, err := place.Start(ctx, c, d, kind)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	measure := func(do func(key string) error) float64 {
		var next atomic.Int64
		var work sync.WaitGroup
		began := time.Now()
		for i := range many {
			work.Go(func() {
				for next.Add(1) <= total {
					if err := do(fmt.Sprint("key-", i)); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		work.Wait()
		return total / time.Since(began).Seconds()
	}
	stored := func(key string) error {
		_, err := banyan.Call(ctx, kind.Of(key), count{}, banyan.Timeout(time.Minute))
		return err
	}
	plain := func(key string) error {
		_, err := pool.Exec(ctx, `INSERT INTO plain VALUES ($1, $2, $3) ON CONFLICT (name) DO UPDATE SET data = excluded.data, state = excluded.state`,
			key, make([]byte, 30), []byte(`{"N":1}`))
		return err
	}
	measure(stored) // they start
	measure(plain)
	var ratios []float64
	for range *turns {
		a, b := measure(stored), measure(plain)
		ratios = append(ratios, a/b)
		t.Logf("%.0f stored calls/s, %.0f updates/s: x %.2f", a, b, a/b)
	}
	slices.Sort(ratios)
	fmt.Printf("calls of 256 entities stored in PostgreSQL, beside plain updates by pgx: x %.2f (%.2f - %.2f)\n", ratios[len(ratios)/2], ratios[0], ratios[len(ratios)-1])
}
