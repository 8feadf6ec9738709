// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/supervisor"
)

// gatedShard is a group that answers no read while it is down.
type gatedShard struct {
	shard
	down  atomic.Bool
	views atomic.Int64
}

func (s *gatedShard) view(ctx context.Context, here bool) (view, error) {
	s.views.Add(1)
	if s.down.Load() {
		<-ctx.Done()
		return nil, fmt.Errorf("%w: %w", ErrNoQuorum, ctx.Err())
	}
	return s.shard.view(ctx, here)
}

// The first call has all rows, so it waits for a group that is unavailable. The others are read only once.
func TestFirstScanKeepsFinishedGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		table := countsTable(t, d, "counts", Partitioned())
		other := "b"
		for table.GroupOf(other) == table.GroupOf("a") {
			other += "b"
		}
		mustAdd(t, d, table, "a")
		mustAdd(t, d, table, other)
		pause(t.Context(), time.Second)
		shards := databaseOf(d).shards
		gate := func(key string) *gatedShard {
			group := table.GroupOf(key)
			s := &gatedShard{shard: shards[group]}
			shards[group] = s
			t.Cleanup(func() { shards[group] = s.shard })
			return s
		}
		failing, healthy := gate("a"), gate(other)
		failing.down.Store(true)
		time.AfterFunc(time.Minute, func() { failing.down.Store(false) })

		var rows int
		report := func(found []fetched) error { rows = len(found); return nil }
		f := &partsFollower{follower: &follower{table: &table.core, report: report}, results: make(chan partResult)}
		f.parts = f.partsWithin(databaseOf(d).layout.get(), 0, math.MaxUint16)
		for f.distribute(rowSet{all: true}); !f.begun; {
			f.startReads(t.Context())
			noError(t, f.receive(<-f.results))
		}
		if rows != 2 || healthy.views.Load() != 1 || failing.views.Load() < 2 {
			t.Errorf("%d rows, after %d reads of a healthy group and %d of the other",
				rows, healthy.views.Load(), failing.views.Load())
		}
	})
}

// While one group has no quorum, the changes of another arrive, also if a scan is due.
func TestFollowWithUnavailableGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 5, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		pause(t.Context(), 10*time.Second)
		first := countsTable(t, p.dbs[p.names[0]], "counts", Partitioned())
		replicas := func(key string, names ...string) (n int) {
			for _, name := range names {
				if databaseOf(p.dbs[name]).member.watch.has(first.GroupOf(key)) {
					n++
				}
			}
			return n
		}
		victims, survivors := p.names[:2], p.names[2:]
		var lost, kept string
		for i := range 1000 {
			if key := fmt.Sprint(i); replicas(key, victims...) == 2 {
				lost = key
			} else {
				kept = key
			}
		}
		if lost == "" || kept == "" {
			t.Fatalf("keys %q and %q", lost, kept)
		}
		d := p.dbs[survivors[0]]
		table := countsTable(t, d, "counts", Partitioned())
		m := startRowMirror(t, table)
		add := func(key string, within time.Duration, rows map[string]int) {
			t.Helper()
			mustAdd(t, d, table, key)
			p.until(within, fmt.Sprint(rows), func() bool { return m.equals(rows) })
		}
		add(lost, 5*time.Second, map[string]int{lost: 1})
		p.crash(victims...)
		pause(t.Context(), 15*time.Second)
		feed, release := databaseOf(d).feeds.acquire(&table.core)
		defer release()
		feed.publish(journalPage{Keys: [][]byte{table.at(lost)}, Complete: true})
		add(kept, time.Second, map[string]int{lost: 1, kept: 1})
		feed.publish(journalPage{}) // any row may have changed
		add(kept, time.Second, map[string]int{lost: 1, kept: 2})
		p.reboot(victims...)
		pause(t.Context(), 5*time.Second)
		add(lost, 30*time.Second, map[string]int{lost: 2, kept: 2})
	})
}

// A read that makes progress is never repeated, however long it takes.
func TestSlowReadIsNotCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for step, wantStalled := range map[time.Duration]bool{time.Second: false, 15 * time.Second: true} {
			stalled, _ := readUntilStalled(t.Context(), patience, func(ctx context.Context, progress func()) error {
				for i := 0; i < 45 && ctx.Err() == nil; i++ {
					pause(ctx, step)
					progress()
				}
				return ctx.Err()
			})
			if stalled != wantStalled {
				t.Errorf("progress every %v: stalled is %v", step, stalled)
			}
		}
	})
}

// The source is a former leader, and its packets are dropped in one direction.
func TestFollowLeavesSilentSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFollowParty(t, 0, false)
		reader, writer := p.names[3], p.names[4]
		p.follow(reader)
		for round, toReader := range []bool{true, false} {
			pause(t.Context(), 10*time.Second)
			source := p.sourceOf(reader, rand.New(rand.NewPCG(1, 1)))
			databaseOf(p.dbs[source]).member.handOver()
			pause(t.Context(), 2*time.Second)
			if toReader {
				p.sim.Drop(source, reader)
			} else {
				p.sim.Drop(reader, source)
			}
			mustAdd(t, p.dbs[writer], p.tables[writer], "a")
			rows := map[string]int{"a": round + 1}
			p.until(8*time.Second, "the change", func() bool { return p.mirrors[reader].equals(rows) })
			p.heal()
		}
	})
}

func TestFollowAfterServerWasAbsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFollowParty(t, 0, false)
		reader, writer := p.names[3], p.names[0]
		p.follow(reader)
		pause(t.Context(), 5*time.Second)
		node, m := p.sim.Node(reader), databaseOf(p.dbs[reader]).member
		ctx := node.Context(t.Context())
		noError(t, supervisor.TerminateChild(ctx, m.trees[0], rpcName))
		mustAdd(t, p.dbs[writer], p.tables[writer], "a")
		pause(t.Context(), 10*time.Second)
		_, err := supervisor.RestartChild(ctx, m.trees[0], rpcName)
		noError(t, err)
		p.until(5*time.Second, "the change", func() bool { return p.mirrors[reader].equals(map[string]int{"a": 1}) })
	})
}

// A view of one group is in vain if it has read past a prepared writer that commits.
func TestLongScanOfOneGroupUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{}, banyantest.Latency(5*time.Millisecond, 5*time.Millisecond))
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		d := p.dbs[p.names[0]]
		scanned, other := countsTable(t, d, "scanned", Stored(RAM)), countsTable(t, d, "other")
		running, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		defer writers.Wait()
		defer stop()
		for i := range 4 {
			writers.Go(func() {
				for key := fmt.Sprint(i); running.Err() == nil; {
					noError(t, d.Update(t.Context(), func(tx *Tx) error {
						return errors.Join(scanned.Put(tx, key, 1), other.Put(tx, key, 1))
					}))
				}
			})
			pause(t.Context(), 7*time.Millisecond)
		}
		most := 0
		for range 3 {
			passes := 0
			noError(t, d.View(t.Context(), func(tx *Tx) error {
				passes++
				for _, err := range scanned.All(tx, Range[string]{}) {
					if err != nil {
						return err
					}
				}
				pause(t.Context(), 2*longScanTime)
				return nil
			}))
			most = max(most, passes)
		}
		if most != 2 {
			t.Errorf("up to %d passes, want 2", most)
		}
	})
}

// Tasks that fail take turns, and all finish soon after the first has.
func TestLaterTasksTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := databaseOf(openOn(t, vfs.NewMem()))
		var running, left atomic.Int64
		quorum := new(pace.Latch)
		defer quorum.Open()
		for range 100 {
			left.Add(1)
			d.later(func(ctx context.Context) error {
				running.Add(1)
				defer running.Add(-1)
				if err := quorum.Wait(ctx); err != nil {
					return err
				}
				pause(ctx, time.Second)
				left.Add(-1)
				return nil
			})
		}
		pause(t.Context(), 3*patience/2)
		if n := running.Load(); n != maxLaterRetries {
			t.Errorf("%d tasks are running, want %d", n, maxLaterRetries)
		}
		quorum.Open()
		pause(t.Context(), 3*time.Second)
		if n := left.Load(); n != 0 {
			t.Errorf("%d tasks are left", n)
		}
	})
}

// A node without replicas does not wait for voters that a database of one or two nodes will never have.
func TestNoReplicasJoinOneVoter(t *testing.T) {
	for seed := range uint64(32) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				storing, joining := 1+int(seed%2), 1+int(seed/2%2)
				idle := []time.Duration{0, 0, 1300 * time.Millisecond, 40 * time.Second}[seed/4%4]
				p := newParty(t, storing+joining, Options{}, banyantest.Seed(seed+1))
				p.opts.Expect = sims(p.names[:storing])
				p.start(p.names[:storing]...)
				if seed/4%4 == 1 {
					noError(t, databaseOf(p.dbs[p.names[0]]).splitAll(t.Context(), 1))
				}
				pause(t.Context(), idle)
				p.opts.NoReplicas = true
				for _, name := range p.names[storing:] {
					began := time.Now()
					if seed >= 16 {
						p.opts.Expect = nil
					}
					p.start(name)
					if missing := databaseOf(p.dbs[name]).member.missingVoters(); len(missing) > 0 || time.Since(began) > copiedSay {
						t.Errorf("%s has waited for %v, and misses %v", name, time.Since(began), missing)
					}
				}
			})
		})
	}
}
