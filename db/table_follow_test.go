// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db/internal/twophase"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/test/needs"
)

var followSeeds = flag.Uint64("follow.seeds", 1, "how many histories TestFollowUnderFaults runs")

// rowMirror is a copy of a table that Follow keeps.
type rowMirror struct {
	stop func() error

	mu   sync.Mutex
	rows map[string]int
}

// startRowMirror fails the test if a change is redundant, or a value falls.
func startRowMirror(t testing.TB, table *Table[string, int]) *rowMirror {
	m := &rowMirror{rows: map[string]int{}}
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() {
		result <- table.Follow(ctx, func(changes []Change[string, int]) error {
			m.mu.Lock()
			defer m.mu.Unlock()
			for _, c := range changes {
				old, had := m.rows[c.Key]
				if c.Deleted && !had || !c.Deleted && had && c.Value <= old {
					t.Errorf("change %v after %d, %v", c, old, had)
				}
				m.rows[c.Key] = c.Value
				if c.Deleted {
					delete(m.rows, c.Key)
				}
			}
			return nil
		})
	}()
	m.stop = sync.OnceValue(func() error { cancel(); return <-result })
	t.Cleanup(func() { _ = m.stop() })
	return m
}

func (m *rowMirror) equals(rows map[string]int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Equal(m.rows, rows)
}

// followParty has three nodes with replicas and two without, each with a mirror of one table.
type followParty struct {
	*party
	options []TableOption
	tables  map[string]*Table[string, int]
	mirrors map[string]*rowMirror
	counted map[*DB]int64 // scans
	leases  bool
}

func newFollowParty(t *testing.T, seed uint64, leases bool, options ...TableOption) *followParty {
	p := &followParty{party: newParty(t, 5, Options{}, banyantest.Seed(seed+1)), options: options, leases: leases,
		tables: map[string]*Table[string, int]{}, mirrors: map[string]*rowMirror{}, counted: map[*DB]int64{}}
	p.opts.Expect = sims(p.names[:3])
	p.start(p.names[:3]...)
	p.opts.NoReplicas = true
	p.start(p.names[3:]...)
	p.opts.NoReplicas = false
	for _, name := range p.names {
		p.open(name)
	}
	pause(t.Context(), 40*time.Second) // leaders settle
	return p
}

func (p *followParty) open(name string) {
	p.tables[name] = countsTable(p.t, p.dbs[name], "counts", p.options...)
	if p.leases {
		names, err := StartNames(p.dbs[name], p.sim.Node(name))
		if err != nil {
			p.t.Fatal(err)
		}
		p.t.Cleanup(func() { names.Close() })
	}
}

func (p *followParty) follow(names ...string) {
	for _, name := range names {
		p.mirrors[name] = startRowMirror(p.t, p.tables[name])
	}
}

// converge waits until the mirrors of some nodes equal the table, as the first of them reads it.
func (p *followParty) converge(within time.Duration, names ...string) (rows map[string]int) {
	p.t.Helper()
	p.until(30*time.Second, "a scan", func() bool {
		return p.dbs[names[0]].View(p.t.Context(), func(tx *Tx) error {
			rows = map[string]int{}
			for r, err := range p.tables[names[0]].All(tx, Range[string]{}) {
				if err != nil {
					return err
				}
				rows[r.Key] = r.Value
			}
			return nil
		}) == nil
	})
	for _, name := range names {
		p.until(within, "the mirror of "+name, func() bool { return p.mirrors[name].equals(rows) })
	}
	return rows
}

// scans returns how many each node has made since the last call.
func (p *followParty) scans() (list []int64) {
	for _, name := range p.names {
		d := p.dbs[name]
		if d == nil {
			list = append(list, 0)
			continue
		}
		now := databaseOf(d).feeds.scans.Load()
		list = append(list, now-p.counted[d])
		p.counted[d] = now
	}
	return list
}

// sourceOf returns one of the nodes whose journals a node reads.
func (p *followParty) sourceOf(reader string, rng *rand.Rand) string {
	var sources []string
	for _, name := range p.names[:3] {
		all := &databaseOf(p.dbs[name]).copies.journals
		all.mu.Lock()
		for _, j := range all.all {
			if r := j.readers[banyan.Atom(reader)]; r != nil && r.waiting {
				sources = append(sources, name)
			}
		}
		all.mu.Unlock()
	}
	if len(sources) == 0 {
		p.t.Fatalf("%s waits at no journal", reader)
	}
	return sources[rng.IntN(len(sources))]
}

// write sets and deletes some rows in one transaction. Values rise, whatever the outcome.
func (p *followParty) write(ctx context.Context, d *DB, table *Table[string, int], rng *rand.Rand) error {
	keys, deletes := []int{rng.IntN(200), rng.IntN(200), rng.IntN(200)}[:1+rng.IntN(3)], rng.IntN(4) == 0
	return d.Update(ctx, func(tx *Tx) (err error) {
		for _, k := range keys {
			if _, failed := table.Get(tx, fmt.Sprint(k)); failed != nil { // so that a late commit conflicts
				return failed
			}
			if deletes {
				err = errors.Join(err, table.Delete(tx, fmt.Sprint(k)))
			} else {
				err = errors.Join(err, table.Put(tx, fmt.Sprint(k), int(time.Now().UnixNano())))
			}
		}
		return err
	})
}

// keepWriting writes from a node until stop is called.
func (p *followParty) keepWriting(name string, seed uint64) (stop func()) {
	d, table, rng := p.dbs[name], p.tables[name], rand.New(rand.NewPCG(seed, 1))
	running, cancel := context.WithCancel(p.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; running.Err() == nil; pause(running, 40*time.Millisecond) {
			_ = p.write(p.t.Context(), d, table, rng) // the mirrors must follow any outcome
		}
	})
	return func() { cancel(); writer.Wait() }
}

// Each fault happens under writes, or while the table is idle, when only an event can wake a reader.
func TestFollowUnderFaults(t *testing.T) {
	needs.Time(t)
	for seed := range *followSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { followUnderFaults(t, seed) })
		})
	}
}

func followUnderFaults(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 126))
	p := newFollowParty(t, seed, seed%2 == 0, Partitioned())
	p.follow(p.names...)
	wait := func(d time.Duration) { pause(t.Context(), d) }
	wait(time.Second)
	if scans := fmt.Sprint(p.scans()); scans != "[1 1 1 1 1]" {
		t.Errorf("scans at the start: %s", scans)
	}
	writer, stop := p.names[4], func() {}
	// check makes single changes, which the given nodes must get without the help of later ones.
	check := func(names ...string) {
		t.Helper()
		wait(500 * time.Millisecond)
		stop()
		for range 6 {
			p.until(30*time.Second, "a write", func() bool { return p.write(t.Context(), p.dbs[writer], p.tables[writer], rng) == nil })
			p.converge(15*time.Second, names...)
		}
	}
	without := func(victim string) (names []string) {
		for _, name := range p.names {
			if name != victim {
				names = append(names, name)
			}
		}
		return names
	}
	faults := []struct {
		name  string
		scans int64 // at most, on a node other than the victim
		cause func(victim string)
	}{
		{"none", 0, func(string) { wait(2 * time.Second) }},
		{"hand over", 0, func(victim string) { databaseOf(p.dbs[victim]).member.handOver() }},
		{"reset", 0, func(victim string) {
			p.sim.Reset(victim, p.names[3])
			wait(100 * time.Millisecond)
		}},
		{"split", 0, func(victim string) { noError(t, databaseOf(p.dbs[victim]).splitAll(t.Context(), 1)) }},
		{"kill", 1, func(victim string) {
			p.crash(victim)
			check(without(victim)...)
			p.reboot(victim)
			p.open(victim)
			p.follow(victim)
		}},
		{"close", 1, func(victim string) {
			p.stop(victim)
			p.start(victim)
			p.open(victim)
			p.follow(victim)
		}},
		{"pause", 1, func(victim string) {
			p.sim.Host(victim).Pause(25 * time.Second)
			resumed := time.Now().Add(25 * time.Second)
			check(without(victim)...)
			if time.Now().After(resumed) {
				t.Error("the mirrors have waited for a paused node")
			}
			wait(time.Until(resumed))
		}},
		{"pause a follower", 1, func(string) {
			p.sim.Host(p.names[3]).Pause(8 * time.Second)
			check(without(p.names[3])...)
			wait(8 * time.Second)
		}},
		{"cut off from the voters", 2, func(victim string) { // its groups find that out at different times
			for _, name := range without(victim)[:2] {
				p.sim.Partition(victim, name)
			}
			check(without(victim)...)
		}},
		{"network", 3, func(string) {
			for range 3 {
				p.fault(rng)
				wait(time.Duration(rng.IntN(2000)) * time.Millisecond)
			}
		}},
	}
	for _, fault := range faults {
		wait(time.Second)
		victim, busy := p.sourceOf(p.names[3+rng.IntN(2)], rng), rng.IntN(2) == 0
		if busy {
			stop = p.keepWriting(writer, rng.Uint64())
			wait(time.Duration(rng.IntN(1000)) * time.Millisecond)
		} else {
			wait(10 * time.Second) // the groups fall quiet
		}
		fault.cause(victim)
		p.heal()
		check(p.names...)
		scans := p.scans()
		t.Logf("%s (%s, busy %v): scans %v", fault.name, victim, busy, scans)
		for i, n := range scans {
			if p.names[i] != victim && n > fault.scans {
				t.Errorf("%s: %s has scanned %d times, want at most %d", fault.name, p.names[i], n, fault.scans)
			}
		}
	}
}

// The nodes send as many messages with idle subscriptions as without, and all groups are quiet.
func TestIdleSubscriptionSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFollowParty(t, 0, false, Partitioned())
		traffic := func() (messages uint64) {
			pause(t.Context(), 15*time.Second)
			count := func() (sent uint64) {
				for _, name := range p.names {
					sent += p.sim.Node(name).Transport().(*dist.Transport).Stats().Sent
				}
				return sent
			}
			before := count()
			pause(t.Context(), time.Minute) // a multiple of all heartbeats
			return count() - before
		}
		without := traffic()
		p.follow(p.names...)
		for _, name := range p.names {
			startMirror(t, p.sim.Node(name), p.dbs[name], p.tables[name])
		}
		mustAdd(t, p.dbs[p.names[0]], p.tables[p.names[0]], "a")
		if with := traffic(); with != without {
			t.Errorf("%d messages with subscriptions, and %d without", with, without)
		}
		for _, name := range p.names {
			for _, st := range databaseOf(p.dbs[name]).statuses() {
				if !st.Quiet {
					t.Errorf("group %d is awake on %s", st.Group, name)
				}
			}
		}
		mustAdd(t, p.dbs[p.names[0]], p.tables[p.names[0]], "b")
		p.converge(time.Second, p.names...)
	})
}

func TestFollowEmptiedRAMTable(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newFollowParty(t, 0, false, Stored(RAM))
		survivors := p.names[2:]
		p.follow(survivors...)
		mustAdd(t, p.dbs[p.names[2]], p.tables[p.names[2]], "lost")
		p.converge(time.Second, survivors...)
		pause(t.Context(), 10*time.Second)
		p.crash(p.names[:2]...)
		p.reboot(p.names[:2]...)
		for _, name := range survivors {
			p.until(time.Minute, "the deletion on "+name, func() bool { return p.mirrors[name].equals(nil) })
		}
		mustAdd(t, p.dbs[p.names[2]], p.tables[p.names[2]], "new")
		p.converge(5*time.Second, survivors...)
	})
}

// A snapshot changes rows without a batch, and then reports that the group was replaced.
func TestFollowAcrossSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		table := countsTable(t, d, "counts")
		m := startRowMirror(t, table)
		mustAdd(t, d, table, "a")
		pause(t.Context(), time.Second)
		journals := &databaseOf(d).copies.journals
		journals.count.Add(-1) // the write passes the journal by
		update(t, d, func(tx *Tx) error { return errors.Join(table.Delete(tx, "a"), table.Put(tx, "b", 1)) })
		journals.count.Add(1)
		databaseOf(d).copies.Replaced(table.GroupOf("a"))
		pause(t.Context(), time.Second)
		if !m.equals(map[string]int{"b": 1}) {
			t.Errorf("the mirror has %v", m.rows)
		}
	})
}

func TestFollowAfterCoordinatorCrash(t *testing.T) {
	for step, rows := range map[string]map[string]int{twophase.StepDecided: {"a": 7}, twophase.StepPrepared: nil} {
		t.Run(step, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := openOn(t, vfs.NewMem())
				table, other := countsTable(t, d, "counts", Stored(RAM)), countsTable(t, d, "other")
				m := startRowMirror(t, table)
				pause(t.Context(), time.Second)
				databaseOf(d).world.crash = func(at string) bool { return at == step }
				err := d.Update(t.Context(), func(tx *Tx) error { return errors.Join(table.Put(tx, "a", 7), other.Put(tx, "a", 1)) })
				want(t, err, twophase.ErrCrash)
				pause(t.Context(), 2*preparedPoll)
				if !m.equals(rows) {
					t.Errorf("the mirror has %v, want %v", m.rows, rows)
				}
				pause(t.Context(), abortAfter+2*preparedPoll)
				journals := &databaseOf(d).ram.copies.journals
				journals.mu.Lock()
				defer journals.mu.Unlock()
				for _, j := range journals.all {
					if len(j.prepared) > 0 {
						t.Error("the reader still polls for the transaction")
					}
				}
			})
		})
	}
}

// A follower that stalls costs bounded memory, and then gets the differences by one scan.
func TestSlowFollowerScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		table := countsTable(t, d, "counts")
		mustAdd(t, d, table, "gone")
		mustAdd(t, d, table, "kept")
		var calls []string
		resume, done := new(pace.Latch), errors.New("done")
		result := make(chan error)
		go func() {
			result <- table.Follow(t.Context(), func(changes []Change[string, int]) error {
				calls = append(calls, fmt.Sprint(changes))
				if len(calls) == 2 {
					return done
				}
				return resume.Wait(t.Context())
			})
		}()
		pause(t.Context(), time.Second)
		const keyBytes, perCommit = 2000, 1000
		for round := range maxBacklogBytes/(keyBytes*perCommit) + 1 {
			update(t, d, func(tx *Tx) (err error) {
				for i := range perCommit {
					err = errors.Join(err, table.Delete(tx, fmt.Sprintf("%d/%0*d", round, keyBytes, i)))
				}
				return err
			})
			pause(t.Context(), time.Second)
		}
		update(t, d, func(tx *Tx) error { return errors.Join(table.Delete(tx, "gone"), table.Put(tx, "new", 2)) })
		resume.Open()
		want(t, <-result, done)
		if got := strings.Join(calls, " "); got != "[{gone 1 false} {kept 1 false}] [{gone 0 true} {new 2 false}]" {
			t.Errorf("calls: %s", got)
		}
		synctest.Wait()
		if scans, left := databaseOf(d).feeds.scans.Load(), databaseOf(d).copies.journals.count.Load(); scans != 2 || left != 0 {
			t.Errorf("%d scans, want 2; %d journals are left", scans, left)
		}
	})
}

// A reader that does not return costs bounded memory, and the others nothing.
func TestJournalIsBounded(t *testing.T) {
	var all journals
	id := partID{1, firstTable}
	read := func(node banyan.Atom, from position) journalPage {
		j, doubts, _ := all.open(id, node)
		page, _ := all.read(id, j, doubts, node, from, func() {})
		return page
	}
	slow, fast := read("slow", position{}), read("fast", position{})
	key := make([]byte, 64<<10)
	for range 2 * maxJournalBytes / len(key) {
		all.add(all.all[id], key)
		fast = read("fast", fast.Next)
		if !fast.Complete || len(fast.Keys) != 1 || all.bytes > maxJournalBytes {
			t.Fatalf("complete %v, %d keys, %d bytes", fast.Complete, len(fast.Keys), all.bytes)
		}
	}
	if read("slow", slow.Next).Complete {
		t.Error("the slow reader was not told that it has missed keys")
	}
	read("fast", fast.Next)
	if all.bytes != 0 {
		t.Errorf("%d bytes are kept after all have read", all.bytes)
	}
}

func TestFollowReturnsWhenTheDatabaseCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		table := countsTable(t, d, "counts")
		calls := 0
		err := table.Follow(t.Context(), func([]Change[string, int]) error {
			calls++
			time.AfterFunc(time.Second, func() { noError(t, d.Close()) })
			return nil
		})
		want(t, err, ErrClosed)
		if calls != 1 {
			t.Errorf("%d calls for an empty table, want 1", calls)
		}
	})
}
