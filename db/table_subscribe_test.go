// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db/internal/twophase"
	"github.com/banyan-go/banyan/internal/pace"
)

// mirror is a process that adds up a table after each notice, and at no other time.
type mirror struct {
	sum, notices atomic.Int64
	dropped      atomic.Bool
}

func startMirror(t testing.TB, node *banyan.Node, d *DB, table *Table[string, int]) *mirror {
	m := &mirror{}
	_, err := banyan.Go(node, func(self *banyan.Self) error {
		table.Subscribe(self)
		for {
			c, err := banyan.ReceiveOf[Changed](self, self)
			if err != nil {
				return nil
			}
			if c.Table != table.Name() {
				t.Errorf("notice for %q, want %q", c.Table, table.Name())
			}
			sum, err := total(self, d, table)
			for errors.Is(err, ErrNoQuorum) && databaseOf(d).rest(self, tick) == nil {
				sum, err = total(self, d, table)
			}
			m.dropped.Store(errors.Is(err, ErrNoTable))
			m.sum.Store(int64(sum))
			m.notices.Add(1)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func countsTable(t testing.TB, d *DB, name string, options ...TableOption) *Table[string, int] {
	t.Helper()
	table, err := NewTable[string, int](t.Context(), d, name, options...)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func mustAdd(t testing.TB, d *DB, table *Table[string, int], key string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := add(ctx, d, table, key); err != nil {
		t.Fatal(err)
	}
}

// A node without replicas hears of each change of each partition, promptly, and of nothing else.
func TestSubscribeWithoutReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 4, Options{})
		p.opts.Expect = sims(p.names[:3])
		p.start(p.names[:3]...)
		p.opts.NoReplicas = true
		p.start(p.names[3])
		writer, reader := p.dbs[p.names[0]], p.dbs[p.names[3]]
		older := countsTable(t, writer, "older", Partitioned())
		table := countsTable(t, writer, "counts", Partitioned())
		other := countsTable(t, writer, "other", Partitioned())
		pause(t.Context(), 20*time.Second) // leaders settle
		m := startMirror(t, p.sim.Node(p.names[3]), reader, countsTable(t, reader, "counts", Partitioned()))
		for i := range 20 {
			mustAdd(t, writer, other, fmt.Sprint(i))
		}
		pause(t.Context(), 3*tokenPoll)
		if n := m.notices.Load(); n != 1 {
			t.Errorf("%d notices without a change, want 1", n)
		}
		for i := range int64(20) {
			mustAdd(t, writer, table, fmt.Sprint(i))
			p.until(tokenPoll/4, "a notice", func() bool { return m.sum.Load() == i+1 })
		}
		// Rows with one key are in one group, so one batch has both tables, in either order.
		for i, second := range []*Table[string, int]{other, older} {
			update(t, writer, func(tx *Tx) error {
				return errors.Join(second.Put(tx, "both", 1), table.Put(tx, "both", i+1))
			})
			p.until(tokenPoll/4, "a notice of a change of two tables", func() bool { return m.sum.Load() == int64(21+i) })
		}
		if err := writer.Drop(t.Context(), "counts"); err != nil {
			t.Fatal(err)
		}
		p.until(tokenPoll/4, "a notice of the drop", m.dropped.Load)
	})
}

// The record of the transaction is in another table's group, and nobody tells the watched one.
func TestSubscribeAfterCoordinatorCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 1, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		d := p.dbs[p.names[0]]
		table := countsTable(t, d, "counts", Stored(RAM)) // a record is kept on disk if possible
		other := countsTable(t, d, "other")
		m := startMirror(t, p.sim.Node(p.names[0]), d, table)
		pause(t.Context(), time.Second)
		databaseOf(d).world.crash = func(step string) bool { return step == twophase.StepDecided }
		err := d.Update(t.Context(), func(tx *Tx) error { return errors.Join(table.Put(tx, "a", 7), other.Put(tx, "a", 1)) })
		if !errors.Is(err, twophase.ErrCrash) {
			t.Fatal(err)
		}
		p.until(2*tokenPoll, "a notice", func() bool { return m.sum.Load() == 7 })
	})
}

// After a split, writes to the new groups are noticed as promptly as any.
func TestSubscribeFollowsSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		table := countsTable(t, d, "counts", Partitioned())
		m := startMirror(t, banyantest.Cluster(t, banyantest.Nodes("a@sim")).Node("a@sim"), d, table)
		pause(t.Context(), time.Second)
		if err := databaseOf(d).splitAll(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		pause(t.Context(), 2*tokenPoll)
		for i := range int64(20) {
			mustAdd(t, d, table, fmt.Sprint(i))
			pause(t.Context(), tokenPoll/4)
			if sum := m.sum.Load(); sum != i+1 {
				t.Fatalf("the subscriber has seen %d of %d writes", sum, i+1)
			}
		}
	})
}

// An external engine is not asked, so the test needs none.
func TestSubscribeOnExternalEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDatabase()
		d.server = &server{}
		table := &Table[string, int]{core: untypedTable{db: d.DB, tableRef: tableRef{name: "counts", id: firstTable}}}
		probe := banyantest.NewProbe(t, banyantest.Node(t))
		probe.Do(func(self *banyan.Self) { table.Subscribe(self) })
		for range 3 {
			banyantest.Expect[Changed](probe, 2*serverPoll)
		}
	})
}

// gated is a server that handles notices only once its gate is open.
type gated struct {
	gate    *pace.Latch
	notices *atomic.Int64
}

func (g *gated) Info(self *banyan.Self, _ any) error {
	defer g.notices.Add(1)
	return g.gate.Wait(self)
}

func TestSubscribeMergesForSlowProcess(t *testing.T) {
	for _, kind := range []string{"server", "plain", "selective", "waiting"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := banyantest.Cluster(t, banyantest.Nodes("a@sim")).Node("a@sim")
				d := openOn(t, vfs.NewMem())
				table := countsTable(t, d, "counts")
				g := &gated{new(pace.Latch), new(atomic.Int64)}
				stops := make(chan func(), 1)
				pid := spawnSubscriber(t, node, kind, g, func(self *banyan.Self) { stops <- table.Subscribe(self) })
				write := func(n int) (notices int64) {
					before := g.notices.Load()
					for range n {
						mustAdd(t, d, table, "a")
						pause(t.Context(), time.Second)
					}
					return g.notices.Load() - before
				}
				queued := func() int {
					p, _ := node.Info(pid)
					return p.Queue
				}
				write(3)
				before := queued()
				write(30)
				if n := queued(); n != before {
					t.Errorf("the mailbox has grown from %d to %d messages", before, n)
				}
				g.gate.Open()
				if kind == "waiting" {
					_ = banyan.Send(node.Context(t.Context()), pid, true) // it is alive
				}
				pause(t.Context(), time.Second)
				if n := write(5); n != 5 {
					t.Errorf("%d notices for 5 changes", n)
				}
				(<-stops)()
				if n := write(1); n != 0 {
					t.Errorf("%d notices after stop", n)
				}
				pause(t.Context(), 2*readerTimeout)
				mustAdd(t, d, countsTable(t, d, "other"), "a")
				if n := databaseOf(d).copies.journals.count.Load(); n != 0 || len(databaseOf(d).feeds.tables) != 0 {
					t.Errorf("%d journals and %d feeds are left", n, len(databaseOf(d).feeds.tables))
				}
			})
		})
	}
}

func spawnSubscriber(t *testing.T, node *banyan.Node, kind string, g *gated, subscribe func(*banyan.Self)) banyan.PID {
	if kind == "server" {
		ref, err := banyan.Spawn(node, func(_ context.Context, self *banyan.Self) (*gated, error) {
			subscribe(self)
			return g, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return ref.PID()
	}
	pid, err := banyan.Go(node, func(self *banyan.Self) error {
		if kind == "selective" {
			for range 100 {
				_ = banyan.Send(self, self.PID(), "never received")
			}
		}
		subscribe(self)
		if kind == "waiting" {
			_, _ = banyan.ReceiveOf[bool](self, self) // an error recurs below
		}
		for {
			if _, err := banyan.ReceiveOf[Changed](self, self); err != nil || g.Info(self, nil) != nil {
				return nil
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

func TestSubscriberLearnsOfTheClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		table := countsTable(t, d, "counts")
		m := startMirror(t, banyantest.Node(t), d, table)
		pause(t.Context(), time.Second)
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		pause(t.Context(), time.Second)
		databaseOf(d).feeds.mu.Lock()
		defer databaseOf(d).feeds.mu.Unlock()
		if n := m.notices.Load(); n != 2 || len(databaseOf(d).feeds.tables) > 0 {
			t.Errorf("%d notices, want 2; %d feeds are left", n, len(databaseOf(d).feeds.tables))
		}
	})
}
