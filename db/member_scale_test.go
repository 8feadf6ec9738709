// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestZoneLoss checks that six nodes in three zones keep every row and keep committing without any one zone.
func TestZoneLoss(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 6, Options{Copies: 5, Expect: []banyan.Atom{"n1@sim"}})
		zone := func(i int) []string {
			p.opts.Zone = fmt.Sprint("zone", i)
			return p.names[2*i : 2*i+2]
		}
		for i := range 3 { // zone by zone, so that the first placement is as uneven as it can be
			p.start(zone(i)...)
		}
		l := newLedger(p)
		p.until(time.Minute, "sixteen groups with five voters", p.caughtUp(1, 5))
		for i := range 3 {
			survivor := p.names[(2*i+2)%6]
			p.until(time.Minute, "no critical zone", func() bool {
				r, err := At(banyan.Atom(survivor)).Resilience(p.sim.Node(survivor).Context(t.Context()))
				return err == nil && r.Tolerates == 2 && len(r.Zones) == 3 && len(r.CriticalZones) == 0
			})
			stop := l.run(survivor)
			l.progress()
			lost := zone(i)
			for _, name := range lost {
				p.sim.PowerOff(name)
			}
			p.stop(lost...)
			l.progress()
			stop()
			l.verify()
			p.reboot(lost...)
		}
		l.verify()
	})
}

// TestJoinOverSlowLink checks that an empty node receives 10 MB at 256 KiB/s per link while writes continue.
func TestJoinOverSlowLink(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{Expect: []banyan.Atom{"n1@sim"}})
		first, late := p.names[0], p.names[2]
		p.start(p.names[:2]...)
		blobs, err := NewTable[int, []byte](t.Context(), p.dbs[first], "blobs") // one group, so one long snapshot
		noError(t, err)
		values := make([][]byte, 100)
		for k := range values {
			values[k] = make([]byte, 100_000)
			rand.Read(values[k])
			p.try(first, func(tx *Tx) error { return blobs.Put(tx, k, values[k]) })
		}
		l := newLedger(p)
		for _, name := range p.names[:2] {
			p.sim.Bandwidth(name, late, 10*time.Millisecond, 20*time.Millisecond, 256<<10)
		}
		d, tab := p.dbs[first], l.table(first)
		running, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer stop()
		wg.Go(func() {
			for ; running.Err() == nil; pause(running, 250*time.Millisecond) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				if err := l.transfer(ctx, d, tab); err != nil {
					t.Errorf("a write during the transfer: %v", err)
				}
				cancel()
			}
		})
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		joined, err := start(ctx, p.sim.Node(late), p.fs[late], Options{Dir: "db"})
		noError(t, err)
		p.dbs[late] = joined
		p.until(5*time.Minute, "three voters everywhere", p.caughtUp(0, 3))
		p.until(time.Minute, "three voters in the meta group", p.settled("3+0", "3+0"))
		stop()
		wg.Wait()
		if took := time.Since(began); took > 70*time.Second { // virtual time; the link needs 40 s
			t.Errorf("caught up in %v, during %d transfers: the link was not used well", took, l.transfers)
		}
		l.verify()

		blobs, err = NewTable[int, []byte](t.Context(), joined, "blobs")
		noError(t, err)
		p.crash(p.names[:2]...) // only the new replica can answer now
		for k, v := range values {
			if got, _, err := blobs.Dirty(t.Context(), k); err != nil || !bytes.Equal(got, v) {
				t.Fatalf("row %d differs: %v", k, err)
			}
		}
	})
}

// TestQuietLeaderDies checks that the data groups of an idle cluster become quiet, and that they elect new leaders
// without any request when a leader loses power.
func TestQuietLeaderDies(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 7, Options{Copies: 5})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		l := newLedger(p)
		p.until(time.Minute, "sixteen groups with five voters", p.caughtUp(1, 5))
		data := txn.Uniform(1).Groups(txn.Disk)
		quiet := func() bool {
			for _, d := range p.dbs {
				for _, g := range data {
					if st, ok := databaseOf(d).engineOf(g).host().Status(g); ok && !st.Quiet {
						return false
					}
				}
			}
			return true
		}
		leader := func(g uint64) string {
			for name, d := range p.dbs {
				if st, ok := databaseOf(d).engineOf(g).host().Status(g); ok && st.Leading {
					return name
				}
			}
			return ""
		}
		// The second victim leads the meta group, which is what declares leases expired.
		for _, g := range []uint64{data[len(data)-1], txn.MetaGroup} {
			awake := time.Now()
			p.until(time.Minute, "all data groups stay quiet", func() bool {
				if !quiet() {
					awake = time.Now()
				}
				return time.Since(awake) > 3*time.Second
			})
			victim, began := leader(g), time.Now()
			p.sim.PowerOff(victim)
			p.stop(victim)
			p.until(5*time.Second, "all groups have leaders", func() bool {
				for _, g := range data {
					if leader(g) == "" {
						return false
					}
				}
				return true
			})
			t.Logf("%s was succeeded in %v", victim, time.Since(began))
		}
		stop := l.run(leader(data[0]))
		l.progress()
		stop()
		l.verify()
	})
}

// TestNodesWithoutReplicas loses three of five nodes, of which two have no replicas.
func TestNodesWithoutReplicas(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 5, Options{Copies: 5, Expect: []banyan.Atom{"n1@sim", "n2@sim", "n3@sim"}})
		p.start(p.names[:3]...)
		p.opts.NoReplicas = true
		p.start(p.names[3:]...)
		l := newLedger(p)
		stop := l.run(p.names[3])
		<-time.After(40 * time.Second)
		l.progress()
		stop()
		l.verify()
		lost := p.names[2:]
		for _, name := range lost {
			p.sim.PowerOff(name)
		}
		p.stop(lost...)
		stop = l.run(p.names[0])
		l.progress()
		stop()
		l.verify()
	})
}
