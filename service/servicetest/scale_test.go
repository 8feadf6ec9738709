// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func name(node int) banyan.Atom { return banyan.Atom(fmt.Sprintf("n%d@sim", node)) }

func resilience(t *testing.T, c *servicetest.Cluster, node int) db.Resilience {
	t.Helper()
	r, err := db.At(name(node)).Resilience(c.On(node))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func expectTolerance(t *testing.T, c *servicetest.Cluster, node, want int) {
	t.Helper()
	if r := resilience(t, c, node); r.Tolerates != want {
		t.Errorf("the cluster tolerates %d failures, want %d: %+v", r.Tolerates, want, r)
	}
}

func stopTogether(c *servicetest.Cluster, nodes ...int) {
	var work sync.WaitGroup
	for _, node := range nodes {
		work.Go(func() { c.Stop(node) })
	}
	work.Wait()
}

var allPairs = flag.Bool("all-pairs", false, "TestAnyTwoOfFiveNodesMayFail kills all ten pairs of nodes, not three")

func TestAnyTwoOfFiveNodesMayFail(t *testing.T) {
	needs.Nightly(t)
	for a := range 5 {
		for b := range a {
			if !*allPairs && a+b != 4 && a+b != 1 {
				continue
			}
			via := 0
			for via == a || via == b {
				via++
			}
			servicetest.Run(t, 5, func(c *servicetest.Cluster) {
				tr := startTraffic(t, c, via)
				c.Pass(3 * time.Second)
				expectTolerance(t, c, via, 2)
				c.Sim.Kill(string(name(a)))
				c.Kill(b)
				c.Pass(3 * time.Second)
				expectTolerance(t, c, via, 0)
				tr.check()
			}, accounts)
		}
	}
}

func TestFiveNodesShrinkToThreeByStopping(t *testing.T) {
	needs.Nightly(t)
	for _, together := range []bool{false, true} {
		servicetest.Run(t, 5, func(c *servicetest.Cluster) {
			tr := startTraffic(t, c, 0)
			c.Pass(3 * time.Second)
			if together {
				stopTogether(c, 3, 4)
			} else {
				c.Stop(4)
				c.Stop(3)
			}
			expectTolerance(t, c, 0, 1)
			c.Kill(2)
			tr.check()
		}, accounts)
	}
}

// Seven nodes have more groups than three, and each leads its share.
func TestThreeNodesGrowToSevenAndBack(t *testing.T) {
	needs.Nightly(t)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		tr := startTraffic(t, c, 0)
		for range 4 {
			c.Add()
		}
		c.Pass(20 * time.Second)
		r, groups := resilience(t, c, 0), 0
		for node := range 7 {
			groups += r.Leads[name(node)]
			if r.Leads[name(node)] == 0 {
				t.Errorf("node %d leads no group: %+v", node, r)
			}
			if err := c.Service(node).Ready(context.Background()); err != nil {
				t.Errorf("node %d: %v", node, err)
			}
		}
		if groups != 1+16 || r.Tolerates != 2 {
			t.Errorf("seven nodes lead %d groups, and tolerate %d failures", groups, r.Tolerates)
		}
		c.Stop(6)
		stopTogether(c, 3, 4, 5)
		expectTolerance(t, c, 0, 1)
		for node := 3; node < 7; node++ {
			if err := c.Service(0).DB.Remove(c.On(0), name(node)); err != nil {
				t.Error(err)
			}
		}
		c.Kill(1)
		tr.check()
	}, accounts)
}

func TestReplicasOfAbsentNodesAreRebuilt(t *testing.T) {
	needs.Nightly(t)
	servicetest.Run(t, 7, func(c *servicetest.Cluster) {
		c.Pass(20 * time.Second)
		tr := startTraffic(t, c, 0)
		c.Pass(3 * time.Second)
		c.Kill(5)
		c.Kill(6)
		tr.check()
		expectTolerance(t, c, 0, 0)
		c.Pass(5 * time.Minute)
		expectTolerance(t, c, 0, 2)
		c.Kill(3)
		c.Kill(4)
		tr.check()
	}, accounts)
}

var lazyCarts = place.Entities("lazy", func(context.Context, *banyan.Self) (*oldCart, error) { return &oldCart{}, nil },
	place.SavedOnMove(), place.Shards(16))

func TestStoppingAllNodesLosesNoState(t *testing.T) {
	needs.Time(t)
	for _, order := range [][][]int{{{0}, {1}, {2}}, {{0, 1, 2}}, {{2}, {0, 1}}, {{0, 1}, {2}}, {{4}, {3}, {2}, {1}, {0}}, {{0, 1, 2, 3}, {4}}} {
		nodes := 0
		for _, step := range order {
			nodes += len(step)
		}
		servicetest.Run(t, nodes, func(c *servicetest.Cluster) {
			add := func(want int) {
				for k := range 50 {
					if r, err := banyan.Call(c.On(0), lazyCarts.Of(fmt.Sprint(k)), oldAdd{1}); err != nil || r.Items != want {
						t.Fatalf("order %v, key %d: got %v, %v, want %d items", order, k, r, err, want)
					}
				}
			}
			add(1)
			for _, step := range order {
				stopTogether(c, step...)
			}
			var work sync.WaitGroup
			for node := range nodes {
				work.Go(func() {
					if err := c.Restart(node); err != nil {
						t.Error(err)
					}
				})
			}
			work.Wait()
			add(2)
			expectTolerance(t, c, 0, nodes/2)
		}, lazyCarts)
	}
}

func TestRemovalThatCostsQuorumIsRefused(t *testing.T) {
	needs.Time(t)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Kill(2)
		err := c.Service(0).DB.Remove(c.On(0), name(1))
		if !errors.Is(err, db.ErrNeeded) || !strings.Contains(err.Error(), string(name(2))) {
			t.Errorf("removing a second node: got %v, want ErrNeeded with the name of the missing one", err)
		}
		if err := c.Service(1).Ready(context.Background()); err != nil {
			t.Errorf("after the refusal: %v", err)
		}
	}, accounts)
}

func TestRemovedNodeDrainsAndIsNotReady(t *testing.T) {
	needs.Time(t)
	servicetest.Run(t, 4, func(c *servicetest.Cluster) {
		tr := startTraffic(t, c, 0)
		c.Pass(3 * time.Second)
		if err := c.Service(0).DB.Remove(c.On(0), name(3)); err != nil {
			t.Fatal(err)
		}
		tr.check()
		if err := c.Service(3).Ready(context.Background()); err == nil || friend.Of[place.Placer]().Entities(c.Service(3).Placer, c.On(3), 0)[0].Shards != 0 {
			t.Errorf("the removed node has shards, or is ready: %v", err)
		}
	}, accounts)
}

// A rollout that waits for readiness always has a node to spare.
func TestReadyNodeVotes(t *testing.T) {
	needs.Nightly(t)
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		tr := startTraffic(t, c, 0)
		for node := 1; node < 5; node++ {
			c.Stop(node)
			before := c.Service(node)
			var work sync.WaitGroup
			work.Go(func() { _ = c.Restart(node) }) // a failure shows below
			for began := time.Now(); c.Service(node) == before || c.Service(node).Ready(context.Background()) != nil; c.Pass(10 * time.Millisecond) {
				if time.Since(began) > time.Minute {
					t.Fatalf("node %d: %v", node, c.Service(node).Ready(context.Background()))
				}
			}
			expectTolerance(t, c, 0, 2)
			work.Wait()
		}
		tr.check()
	}, accounts)
}

func TestUndrainedNodeVotesAgain(t *testing.T) {
	needs.Time(t)
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		member := c.Service(4).Cluster
		if err := member.Quiesce(c.On(4)); err != nil {
			t.Fatal(err)
		}
		expectTolerance(t, c, 0, 1)
		if err := member.Undrain(c.On(4)); err != nil {
			t.Fatal(err)
		}
		c.Pass(5 * time.Second)
		expectTolerance(t, c, 0, 2)
	}, accounts)
}

func reshard(t *testing.T, c *servicetest.Cluster, shards int, meanwhile func()) {
	t.Helper()
	for began := time.Now(); ; c.Pass(50 * time.Millisecond) {
		count, err := place.At(name(0)).Reshard(c.On(0), "account", shards)
		if err == nil && count.Now == shards {
			return
		}
		if time.Since(began) > 5*time.Minute {
			t.Fatalf("%+v, %v", count, err)
		}
		meanwhile()
	}
}

func TestReshardUnderLoad(t *testing.T) {
	needs.Nightly(t)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		tr := startTraffic(t, c, 1)
		c.Pass(10 * time.Second)
		for shards, want := range map[int]string{16: "cannot be lowered", 48: "a multiple", 8192: "limit is 4096"} {
			if _, err := place.At(name(0)).Reshard(c.On(0), "account", shards); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%d shards: got %v, want %q", shards, err, want)
			}
		}
		reshard(t, c, 96, func() {})
		reshard(t, c, 192, func() {})
		c.Pass(5 * time.Second)
		tr.check()
		for node := range 3 {
			if n := friend.Of[place.Placer]().Entities(c.Service(node).Placer, c.On(node), 0)[0].Shards; n < 48 || n > 72 {
				t.Errorf("node %d has %d shards, want those of two or three of the eight groups", node, n)
			}
		}
		var backup bytes.Buffer
		if err := c.Service(0).DB.Backup(c.On(0), &backup); err != nil {
			t.Fatal(err)
		}
		if err := c.Update(2, accountsIn(64)); err == nil || !strings.Contains(err.Error(), "place.Shards(192)") {
			t.Errorf("a number that the kind never had: %v", err)
		}
		for _, shards := range []int{192, 32} {
			if err := c.Update(2, accountsIn(shards)); err != nil {
				t.Errorf("declaring %d shards: %v", shards, err)
			}
		}
	}, accounts)
}

// Shards and groups split at the same time, while nodes are killed and cut off.
func TestReshardAndGrowUnderFaults(t *testing.T) {
	needs.Nightly(t)
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		tr := startTraffic(t, c, 0)
		c.Pass(5 * time.Second)
		faults := 0
		fault := func() {
			node := 1 + faults%4
			if planner := c.Service(0).Placer.List()[0].Node; faults%3 == 0 && c.Number(planner) > 0 {
				node = c.Number(planner)
			}
			faults++
			if faults%2 == 0 {
				c.Sim.Isolate(string(name(node)))
				c.Pass(3 * time.Second)
				c.Sim.HealAll()
			} else {
				c.Kill(node)
			}
			if err := c.Restart(node); err != nil {
				t.Fatal(err)
			}
		}
		for _, shards := range []int{64, 128, 256} {
			var adding sync.WaitGroup
			adding.Go(func() { c.Add() })
			reshard(t, c, shards, fault)
			adding.Wait()
		}
		tr.check()
		t.Logf("%d faults", faults)
	}, accounts)
}
