// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// shop wraps a cluster of package servicetest, for helpers that call processes and that address nodes by name.
type shop struct {
	*servicetest.Cluster
	t     *testing.T // belongs to no bubble: use On or ctx instead of its Context
	names []string   // of the nodes; helpers that take no node call from the first one
}

// three has the names that servicetest gives to the first three nodes.
var three = []string{"n0@sim", "n1@sim", "n2@sim"}

// withShop is servicetest.RunService for up to three nodes.
func withShop(t *testing.T, nodes int, f func(*shop), parts ...any) {
	t.Helper()
	servicetest.RunService(t, nodes, func(c *servicetest.Cluster) { f(&shop{c, t, three[:nodes]}) }, parts...)
}

func pass(d time.Duration) {
	time.Sleep(d) //lint:sleep virtual time
}

func (s *shop) number(node string) int { return s.Number(banyan.Atom(node)) }

func (s *shop) node(name string) *service.Service { return s.Service(s.number(name)) }

func (s *shop) ctx(node string) context.Context { return s.On(s.number(node)) }

// redeclare restarts package place on all nodes with other declarations.
func (s *shop) redeclare(placed ...place.Placed) {
	s.t.Helper()
	for _, name := range s.names {
		s.node(name).Placer.Close()
	}
	for _, name := range s.names {
		s.redeclareOn(name, placed...)
	}
	pass(5 * time.Second)
}

// redeclareOn restarts package place on one node. Unlike Update, it does not drain the node, keeps its database
// running, and does not wait for the cluster to settle.
func (s *shop) redeclareOn(name string, placed ...place.Placed) {
	s.t.Helper()
	node := s.node(name)
	node.Placer.Close()
	p, err := place.Start(s.ctx(name), node.Cluster, node.DB, placed...)
	must(s.t, err)
	node.Placer = p
}

// option sends the log of all nodes to l.
func (l *logText) option() service.Option {
	return service.With(banyan.WithLogger(slog.New(slog.NewTextHandler(l, nil))))
}

// countFailures counts the mistakes that package place reports, instead of failing the test.
func countFailures(n *atomic.Int64) service.Option {
	return strict(func(error) { n.Add(1) })
}

// strict replaces the function to which package place reports mistakes. Nil turns the checks off, as in production.
func strict(report turn.Strict) service.Option {
	return service.Before(func(_ context.Context, s *service.Service) (service.Running, error) {
		nodelocal.Set(s.Node, report)
		return nil, nil
	})
}

// restoring restores a backup, unless it is nil, before package place starts on any node. It serves one cluster.
func restoring(backup []byte) service.Option {
	// The channel is made in the bubble. Virtual time would not advance while a node waits for a mutex.
	lock := sync.OnceValue(func() chan struct{} { return make(chan struct{}, 1) })
	done := backup == nil
	return service.Before(func(ctx context.Context, s *service.Service) (service.Running, error) {
		lock() <- struct{}{}
		defer func() { <-lock() }()
		if done {
			return nil, nil
		}
		done = true
		return nil, s.DB.Restore(ctx, bytes.NewReader(backup))
	})
}

// databases returns a part that replaces the databases of servicetest. With db.Start, each incarnation of a node has
// an empty database.
func databases(start func(context.Context, *banyan.Node, db.Options) (*db.DB, error)) any {
	return &servicehook.Machines[*banyan.Node, db.Options, *db.DB]{
		StartDB: func(ctx context.Context, _ int, node *banyan.Node, o db.Options) (*db.DB, error) {
			return start(ctx, node, o)
		},
		Placement: func(int) ([]string, string) { return nil, "" },
		Stalls:    func(int) bool { return false },
	}
}

// bubbleStart is the time at which each bubble begins.
var bubbleStart = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// launch describes a cluster whose database starts at a given time, or on nodes other than the first ones.
type launch struct {
	names  []string  // as servicetest names nodes
	at     time.Time // if it has passed, the nodes start about ten seconds after bubbleStart
	backup []byte    // restored, unless it is nil
	dir    string    // of the database of a single node; if empty, the databases are in memory
}

// run calls f with the cluster. Since servicetest starts all nodes when the bubble begins, run kills them, waits, and
// starts those of l with new databases.
func (l launch) run(t *testing.T, f func(*shop), placed ...place.Placed) {
	t.Helper()
	var expect []banyan.Atom
	var numbers []int
	for _, name := range l.names {
		number, err := strconv.Atoi(strings.TrimSuffix(name[1:], "@sim"))
		must(t, err)
		expect = append(expect, banyan.Atom(name))
		numbers = append(numbers, number)
	}
	var launched atomic.Bool
	start := func(ctx context.Context, node *banyan.Node, o db.Options) (*db.DB, error) {
		if launched.Load() {
			o.Expect, o.Dir = expect, l.dir
		}
		return db.Start(ctx, node, o)
	}
	nodes := slices.Max(numbers) + 1
	servicetest.RunService(t, nodes, func(c *servicetest.Cluster) {
		var work sync.WaitGroup
		for node := range nodes {
			work.Go(func() { c.Kill(node) })
		}
		work.Wait()
		if time.Now().Before(l.at) {
			pass(time.Until(l.at) - time.Second) // UpdateService waits for a second
		}
		launched.Store(true)
		parts := []any{restoring(l.backup), place.Bundle(placed...)}
		for _, node := range numbers {
			work.Go(func() {
				if err := c.UpdateService(node, parts...); err != nil {
					t.Error(err)
				}
			})
		}
		work.Wait()
		if !t.Failed() {
			f(&shop{c, t, l.names})
		}
	}, databases(start))
}
