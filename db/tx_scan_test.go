// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/test/needs"
)

var watchSeeds = flag.Uint64("watch.seeds", 1, "how many histories TestScansAndNoticesUnderFaults runs")

// slowScan reads a ledger in about the given time, and checks that it has seen one moment.
func slowScan(ctx context.Context, d *DB, table *Table[int, int], lasts time.Duration) (passes int, err error) {
	var rows, sum int
	err = d.View(ctx, func(tx *Tx) error {
		passes++
		rows, sum = 0, 0
		for r, err := range table.All(tx, Range[int]{}) {
			if err != nil {
				return err
			}
			rows++
			sum += r.Value
			pause(ctx, lasts/ledgerAccounts)
		}
		return nil
	})
	if err == nil && (rows != ledgerAccounts || sum != ledgerAccounts*ledgerOpening) {
		err = fmt.Errorf("a scan has seen %d accounts with a sum of %d", rows, sum)
	}
	return passes, err
}

// A scan that fits the default timeout once returns after two passes, although transfers never cease.
func TestLongScanUnderWrites(t *testing.T) {
	for _, latency := range []time.Duration{time.Millisecond, 60 * time.Millisecond} {
		t.Run(latency.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newParty(t, 3, Options{}, banyantest.Latency(latency, latency))
				p.opts.Expect = sims(p.names)
				p.start(p.names...)
				l := newLedger(p)
				running, stop := context.WithCancel(t.Context())
				var writers sync.WaitGroup
				defer writers.Wait()
				defer stop()
				for _, name := range p.names {
					d, table := p.dbs[name], l.table(name)
					writers.Go(func() {
						for ; running.Err() == nil; pause(running, 100*time.Millisecond) {
							if err := l.transfer(t.Context(), d, table); err != nil {
								t.Error(err)
							}
						}
					})
				}
				passes, err := slowScan(t.Context(), p.dbs[p.names[0]], l.table(p.names[0]), 6*time.Second)
				if err != nil || passes != 2 {
					t.Errorf("%d passes: %v", passes, err)
				}
			})
		})
	}
}

// The second pass must also hold the groups in which the first has only looked up a row.
func TestLongScanWithLookupUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 1, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		l := newLedger(p)
		d, table := p.dbs[p.names[0]], l.table(p.names[0])
		rates := countsTable(t, d, "rates", Stored(RAM)) // in none of the ledger's groups
		mustAdd(t, d, rates, "rate")
		passes := 0
		err := d.View(t.Context(), func(tx *Tx) error {
			passes++
			if _, err := rates.Get(tx, "rate"); err != nil {
				return err
			}
			for _, err := range table.All(tx, Range[int]{}) {
				if err != nil {
					return err
				}
			}
			concurrently(func() { want(t, l.transfer(t.Context(), d, table), nil) })
			pause(t.Context(), time.Second)
			return nil
		})
		if err != nil || passes != 2 {
			t.Errorf("%d passes: %v", passes, err)
		}
	})
}

// follow keeps a copy of the ledger on a node. It reads only after a notice, and slowly.
func (l *ledger) follow(name string) (current func() bool) {
	t, d, table := l.p.t, l.p.dbs[name], l.table(name)
	var mu sync.Mutex
	var seen map[int]int
	_, err := banyan.Go(l.p.sim.Node(name), func(self *banyan.Self) error {
		table.Subscribe(self)
		for {
			if _, err := banyan.ReceiveOf[Changed](self, self); err != nil {
				return nil
			}
			got, err := readLedger(self.Context(), d, table)
			for err != nil {
				if databaseOf(d).rest(self.Context(), tick) != nil {
					return nil
				}
				got, err = readLedger(self.Context(), d, table)
			}
			mu.Lock()
			seen = got
			mu.Unlock()
			pause(self.Context(), 300*time.Millisecond)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		return maps.Equal(seen, l.balances)
	}
}

// Transfers and long scans run while connections fail, nodes crash, and groups split. After each fault, subscribers
// must catch up with the last transfer, and then notice single ones.
func TestScansAndNoticesUnderFaults(t *testing.T) {
	needs.Time(t)
	for seed := range *watchSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { scansAndNotices(t, seed) })
		})
	}
}

func scansAndNotices(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 107))
	p := newParty(t, 5, Options{}, banyantest.Seed(seed+1))
	p.opts.Expect = sims(p.names[:3])
	p.start(p.names...)
	l := newLedger(p)
	watchers := p.names[3:]
	first, second := l.follow(watchers[0]), l.follow(watchers[1])
	current := func() bool { return first() && second() }
	d, table := p.dbs[watchers[0]], l.table(watchers[0])
	for round := range 4 {
		stop := l.run(watchers[1])
		var work sync.WaitGroup
		work.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if _, err := slowScan(ctx, d, table, time.Second); err != nil && !errors.Is(err, ErrNoQuorum) {
				t.Error(err)
			}
		})
		victim := p.names[rng.IntN(3)]
		pause(t.Context(), time.Duration(rng.IntN(1500))*time.Millisecond)
		switch round {
		case 1:
			p.crash(victim)
			pause(t.Context(), 3*time.Second)
			p.reboot(victim)
		case 2:
			if err := databaseOf(p.dbs[victim]).splitAll(t.Context(), 1); err != nil {
				t.Error(err)
			}
		default:
			for range 3 {
				p.fault(rng)
				pause(t.Context(), time.Duration(rng.IntN(2000))*time.Millisecond)
			}
			p.heal()
		}
		work.Wait()
		stop()
		p.until(20*time.Second, "subscribers catch up", current)
		for range 4 {
			if err := l.transfer(t.Context(), d, table); err != nil && !errors.Is(err, ErrNoQuorum) {
				t.Fatal(err)
			}
			p.until(20*time.Second, "a notice of one transfer", current)
		}
	}
	l.verify()
}
