// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/test/needs"
)

const (
	ledgerAccounts = 48
	ledgerOpening  = 1000
)

// ledger moves money between accounts in all groups, and knows the exact balance that each must have.
type ledger struct {
	p         *party
	mu        sync.Mutex
	balances  map[int]int
	transfers int
}

func newLedger(p *party) *ledger {
	l := &ledger{p: p, balances: map[int]int{}}
	tab := l.table(p.names[0])
	p.try(p.names[0], func(tx *Tx) (err error) {
		for k := range ledgerAccounts {
			l.balances[k] = ledgerOpening
			err = errors.Join(err, tab.Put(tx, k, ledgerOpening))
		}
		return err
	})
	return l
}

func (l *ledger) table(name string) *Table[int, int] {
	l.p.t.Helper()
	ctx, cancel := context.WithTimeout(l.p.t.Context(), 20*time.Second)
	defer cancel()
	tab, err := NewTable[int, int](ctx, l.p.dbs[name], "accounts", Partitioned())
	if err != nil {
		l.p.dump()
		l.p.t.Fatalf("%s: %v", name, err)
	}
	return tab
}

func (l *ledger) transfer(ctx context.Context, d *DB, tab *Table[int, int]) error {
	from := rand.IntN(ledgerAccounts)
	to := (from + 1 + rand.IntN(ledgerAccounts-1)) % ledgerAccounts
	err := d.Update(ctx, func(tx *Tx) error {
		v, err := tab.Get(tx, from)
		if err != nil {
			return err
		}
		return errors.Join(tab.Put(tx, from, v-1), Add(tx, tab, to, 1))
	})
	done := err == nil
	var unknown *UnknownError
	if errors.As(err, &unknown) {
		for done, err = d.Outcome(ctx, unknown.ID); errors.Is(err, ErrNoQuorum) && ctx.Err() == nil; {
			pause(ctx, 50*time.Millisecond)
			done, err = d.Outcome(ctx, unknown.ID)
		}
	}
	if done {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.balances[from]--
		l.balances[to]++
		l.transfers++
	}
	return err
}

func readLedger(ctx context.Context, d *DB, tab *Table[int, int]) (got map[int]int, err error) {
	err = d.View(ctx, func(tx *Tx) error {
		got = map[int]int{}
		for r, err := range tab.All(tx, Range[int]{}) {
			if err != nil {
				return err
			}
			got[r.Key] += r.Value // a row that is listed twice changes the sum
		}
		return nil
	})
	return got, err
}

// auditLedger checks what holds at every moment: all accounts exist, and their sum is constant.
func auditLedger(ctx context.Context, d *DB, tab *Table[int, int]) error {
	got, err := readLedger(ctx, d, tab)
	if err != nil {
		return err
	}
	sum := 0
	for _, v := range got {
		sum += v
	}
	if len(got) != ledgerAccounts || sum != ledgerAccounts*ledgerOpening {
		return fmt.Errorf("a view has %d accounts with a sum of %d", len(got), sum)
	}
	return nil
}

func dirtyLedger(ctx context.Context, tab *Table[int, int]) (map[int]int, error) {
	got := map[int]int{}
	for k := range ledgerAccounts {
		v, ok, err := tab.Dirty(ctx, k)
		if err != nil {
			return nil, err
		}
		if !ok {
			return nil, fmt.Errorf("Dirty does not find account %d", k)
		}
		got[k] = v
	}
	return got, nil
}

// run starts transfers, views and dirty reads on nodes. The result stops them.
func (l *ledger) run(names ...string) (stop func()) {
	t := l.p.t
	running, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, name := range names {
		d, tab := l.p.dbs[name], l.table(name)
		repeat := func(every time.Duration, f func(ctx context.Context) error) {
			wg.Go(func() {
				for ; running.Err() == nil; pause(running, every) {
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					err := f(ctx)
					cancel()
					if err != nil && !errors.Is(err, ErrNoQuorum) && t.Context().Err() == nil {
						t.Errorf("%s: %v", name, err)
						return
					}
				}
			})
		}
		repeat(100*time.Millisecond, func(ctx context.Context) error { return l.transfer(ctx, d, tab) })
		repeat(700*time.Millisecond, func(ctx context.Context) error { return auditLedger(ctx, d, tab) })
		repeat(250*time.Millisecond, func(ctx context.Context) error {
			_, err := dirtyLedger(ctx, tab)
			return err
		})
	}
	stop = func() {
		cancel()
		wg.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// progress waits for some more transfers.
func (l *ledger) progress() {
	l.p.t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.transfers
	}
	goal := count() + 10
	l.p.until(20*time.Second, "more transfers", func() bool { return count() >= goal })
}

// verify checks every balance on every running node. No transfers may be running.
func (l *ledger) verify() {
	t := l.p.t
	t.Helper()
	for name, d := range l.p.dbs {
		tab := l.table(name)
		var got map[int]int
		var err error
		l.p.until(20*time.Second, "a view on "+name, func() bool {
			got, err = readLedger(t.Context(), d, tab)
			return !errors.Is(err, ErrNoQuorum)
		})
		if err != nil || !maps.Equal(got, l.balances) {
			t.Fatalf("%s has %v, want %v: %v", name, got, l.balances, err)
		}
		l.p.until(20*time.Second, "exact dirty reads on "+name, func() bool {
			got, err := dirtyLedger(t.Context(), tab)
			return err == nil && maps.Equal(got, l.balances)
		})
	}
}

// crash kills nodes, so that they hand nothing over.
func (p *party) crash(names ...string) {
	for _, name := range names {
		p.sim.Kill(name)
	}
	p.stop(names...)
}

// reboot starts killed nodes with their data. All other nodes must be running.
func (p *party) reboot(names ...string) {
	p.t.Helper()
	for _, name := range names {
		p.sim.Restart(name)
	}
	for _, name := range names { // the restarted node dials, because the others may not know that their links are dead
		for _, other := range p.names {
			if other != name {
				p.sim.Connect(name, other)
			}
		}
	}
	p.start(names...)
}

// caughtUp reports whether all groups of a level have so many voters and no learners, and all voters have applied what
// their leader had committed at the first look.
func (p *party) caughtUp(level uint8, voters int) func() bool {
	goals := map[uint64]uint64{}
	return func() bool {
		for _, g := range txn.Uniform(level).Groups(txn.Disk) {
			if p.shape(g) != fmt.Sprintf("%d+0", voters) {
				return false
			}
			current := 0
			for _, d := range p.dbs {
				if st, ok := databaseOf(d).engineOf(g).host().Status(g); ok && st.Leading && goals[g] == 0 {
					goals[g] = st.Commit
				}
			}
			for _, d := range p.dbs {
				if st, ok := databaseOf(d).engineOf(g).host().Status(g); ok && st.Applied.Index >= goals[g] {
					current++
				}
			}
			if current < voters {
				return false
			}
		}
		return true
	}
}

// TestSplitWithAbsentNode splits all groups twice under load while one node misses both splits. Balances stay exact on
// all nodes and in backups, also when the returned node is needed for a quorum, and after all nodes have crashed.
func TestSplitWithAbsentNode(t *testing.T) {
	needs.Time(t)
	for _, c := range []struct {
		name   string
		nodes  int
		killed bool
	}{{"killed", 3, true}, {"isolated", 3, false}, {"isolated with partial replicas", 4, false}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { splitWithAbsentNode(t, c.nodes, c.killed) })
		})
	}
}

func splitWithAbsentNode(t *testing.T, nodes int, killed bool) {
	p := newParty(t, nodes, Options{})
	p.opts.Expect = sims(p.names)
	p.start(p.names...)
	p.until(30*time.Second, "three voters everywhere", p.caughtUp(0, 3))
	for _, d := range p.dbs {
		p.until(10*time.Second, "a version with splits", func() bool { return databaseOf(d).version() >= txn.VersionSplits })
	}
	for i, a := range p.names {
		for _, b := range p.names[i+1:] {
			p.sim.Delay(a, b, time.Millisecond, 3*time.Millisecond) // so that transfers overlap with the splits
		}
	}
	l := newLedger(p)
	l.verify()
	absent, others := p.names[0], p.names[1:]
	busy := p.names
	if killed {
		busy = others
	}
	stop := l.run(busy...)
	l.progress()

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	var backups [][]byte
	splitter, saver := p.dbs[others[0]], p.dbs[others[1]]
	retry := func(what string, f func() error) {
		err := f()
		for ; (errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrUnknown)) && ctx.Err() == nil; err = f() {
			pause(ctx, 50*time.Millisecond)
		}
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	for level := uint8(1); level <= 2; level++ {
		wg.Go(func() { retry("split", func() error { return databaseOf(splitter).splitAll(ctx, level) }) })
		wg.Go(func() {
			var b bytes.Buffer
			retry("backup", func() error { b.Reset(); return saver.Backup(ctx, &b) })
			backups = append(backups, b.Bytes())
		})
		if level == 1 {
			pause(ctx, rand.N(60*time.Millisecond))
			if killed {
				p.crash(absent)
			} else {
				p.sim.Isolate(absent)
			}
		}
		wg.Wait()
		l.progress()
	}
	if killed {
		p.reboot(absent)
	} else {
		p.heal()
	}
	noError(t, auditLedger(ctx, p.dbs[others[0]], l.table(others[0])))
	retry("first view after the return", func() error { return auditLedger(ctx, p.dbs[absent], l.table(absent)) })
	l.progress()
	stop()
	p.until(time.Minute, "all replicas of all new groups", p.caughtUp(2, 3))
	l.verify()

	p.crash(others[0])
	stop = l.run(absent)
	l.progress()
	stop()
	l.verify()
	p.crash(append([]string{absent}, others[1:]...)...)
	p.reboot(p.names...)
	l.verify()

	// One backup goes into a database that has never split, the other into one that has.
	fresh, err := open(vfs.NewMem(), "db")
	noError(t, err)
	defer func() { noError(t, fresh.Close()) }()
	noError(t, p.dbs[absent].Drop(ctx, "accounts"))
	for d, backup := range map[*DB][]byte{fresh: backups[1], p.dbs[absent]: backups[0]} {
		noError(t, d.Restore(ctx, bytes.NewReader(backup)))
		tab, err := NewTable[int, int](ctx, d, "accounts", Partitioned())
		noError(t, err)
		noError(t, auditLedger(ctx, d, tab))
	}
}
