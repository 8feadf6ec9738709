// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/boot/internal/lifecycle"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

// tableNodes are nodes as Main runs them, each with a partitioned table and no code to stop it.
type tableNodes struct {
	t     *testing.T
	sim   *banyantest.Sim
	nodes []*tableNode
	quiet atomic.Bool // a warning fails the test
}

type tableNode struct {
	*banyan.Node
	members *cluster.Cluster
	db      *db.DB
	table   *db.Table[int, int]
	saved   chan error // by the Terminate of a supervised process
}

// Terminate writes a row.
func (n *tableNode) Terminate(*banyan.Self, error) { n.saved <- n.put(-1) }

func (n *tableNode) put(key int) error {
	return n.db.Update(context.Background(), func(tx *db.Tx) error { return n.table.Put(tx, key, 1) })
}

func startTableNodes(t *testing.T, count int) *tableNodes {
	c := &tableNodes{t: t}
	var names []string
	for i := range count {
		names = append(names, fmt.Sprintf("n%d@sim", i))
	}
	c.sim = banyantest.Cluster(t, banyantest.Nodes(names...), banyantest.LogFilter(func(node string, r slog.Record) bool {
		if r.Level >= slog.LevelWarn && c.quiet.Load() {
			t.Errorf("%s logs %q", node, r.Message)
		}
		return true
	}))
	address := func(name string) string { return net.JoinHostPort(c.sim.Host(name).IP().String(), "7946") }
	for _, name := range names {
		n := &tableNode{Node: c.sim.Node(name), saved: make(chan error, 1)}
		sysmon.Start(n.Node)
		var err error
		n.members, err = cluster.Start(t.Context(), n.Node, cluster.Config{Secret: "secret", Listen: address(name),
			Network: c.sim.Host(name), Discovery: []cluster.Discovery{discover.Static(address(names[0]))}})
		harness.Check(t, err)
		c.nodes = append(c.nodes, n)
	}
	c.each(c.nodes, (*tableNode).start)
	t.Cleanup(func() {
		c.quiet.Store(false)
		c.each(c.nodes, func(n *tableNode) error { return n.db.Close() })
	})
	<-time.After(30 * time.Second) // replicas move to all nodes
	c.quiet.Store(true)
	return c
}

func (n *tableNode) start() error {
	ctx := context.Background()
	worker := supervisor.Worker("saver", func(context.Context, *banyan.Self) (*tableNode, error) { return n, nil })
	_, err := supervisor.New("older than the database", supervisor.OneForOne, worker).Start(n.Node)
	if err != nil {
		return err
	}
	n.db, err = db.Start(ctx, n.Node, db.Options{Expect: []banyan.Atom{"n0@sim", "n1@sim", "n2@sim"}})
	if err != nil {
		return err
	}
	n.table, err = db.NewTable[int, int](ctx, n.db, "rows", db.Partitioned())
	if err != nil {
		return err
	}
	_, err = banyan.Go(n.Node, func(self *banyan.Self) error { // nobody supervises it
		n.table.Subscribe(self)
		for {
			if _, err := self.Receive(self); err != nil {
				return nil
			}
		}
	})
	return err
}

func (c *tableNodes) each(nodes []*tableNode, f func(*tableNode) error) {
	var all sync.WaitGroup
	for _, n := range nodes {
		all.Go(func() {
			if err := f(n); err != nil {
				c.t.Errorf("%s: %v", n.Name(), err)
			}
		})
	}
	all.Wait()
}

// terminate does what Main does on SIGTERM.
func (n *tableNode) terminate() error {
	ctx, cancel := context.WithTimeout(context.Background(), lifecycle.DrainTime)
	defer cancel()
	err := errors.Join(n.members.Drain(ctx), lifecycle.Stop(n.Context(context.Background()), n.Node), <-n.saved)
	if !errors.Is(n.db.Err(), db.ErrClosed) {
		return errors.Join(err, errors.New("the database is still open"))
	}
	return err
}

func (n *tableNode) writeAll() (err error) {
	for key := range 64 {
		err = errors.Join(err, n.put(key))
	}
	return err
}

func TestStopsKeepTheQuorum(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		c := startTableNodes(t, 5)
		c.each(c.nodes[4:], (*tableNode).terminate)
		c.each(c.nodes[3:4], (*tableNode).terminate)
		<-time.After(2 * time.Minute) // longer than any alarm needs
		c.each(c.nodes[:3], (*tableNode).writeAll)
		for i := range 3 {
			c.each(c.nodes[i:i+1], (*tableNode).terminate)
		}
	})
}

func TestAllNodesStopAtOnce(t *testing.T) {
	needs.Time(t)
	for _, count := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			c := startTableNodes(t, count)
			c.each(c.nodes, (*tableNode).terminate)
		})
	}
}

func TestUndrainTakesVotesBack(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		c := startTableNodes(t, 5)
		n := c.nodes[4]
		votes := func() (votes int) {
			st, err := db.At(n.Name()).Status(n.Context(t.Context()))
			harness.Check(t, err)
			for _, g := range st.Groups {
				if slices.Contains(g.Voters, st.Node) {
					votes++
				}
			}
			return votes
		}
		before := votes()
		harness.Check(t, n.members.Quiesce(t.Context()))
		drained := votes()
		harness.Check(t, n.members.Undrain(t.Context()))
		<-time.After(30 * time.Second)
		if after := votes(); before == 0 || drained != 0 || after != before {
			t.Errorf("%d votes, %d after the drain, and %d after Undrain", before, drained, after)
		}
	})
}

func TestDatabaseRaisesAlarms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startTableNodes(t, 3)
		c.quiet.Store(false)
		raised := func() bool {
			<-time.After(30 * time.Second)
			isIt := func(a sysmon.Alarm) bool { return a.Kind == "no majority" && a.On == "database" }
			return slices.ContainsFunc(sysmon.Of(c.nodes[0].Node).Alarms(), isIt)
		}
		c.sim.Isolate("n0@sim")
		if !raised() {
			t.Error("no alarm on a node that is cut off")
		}
		c.sim.HealAll()
		<-time.After(time.Minute)
		if raised() {
			t.Error("the alarm stays")
		}
	})
}

// Released programs stop the database themselves, during the drain or when the node stops.
func TestProgramClosesTheDatabaseItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startTableNodes(t, 3)
		first, second := c.nodes[0], c.nodes[1]
		first.members.OnDrain(func(ctx context.Context) error {
			return errors.Join(first.db.HandOverVotes(ctx), first.db.Close())
		})
		closed := make(chan error, 1)
		second.AtStop(func(ctx context.Context) {
			closed <- errors.Join(second.put(0), second.db.HandOverVotes(ctx), second.db.Close())
		})
		c.quiet.Store(false) // the last node loses its quorum
		harness.Check(t, errors.Join(lifecycle.Stop(second.Context(t.Context()), second.Node), <-closed))
		harness.Check(t, first.members.Drain(t.Context()))
	})
}
