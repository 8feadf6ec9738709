// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// outageTest is a running database with one log for all nodes, whose disks can fill.
type outageTest struct {
	*party
	log *page
}

func newOutageTest(t *testing.T, nodes int) outageTest {
	log := &page{}
	p := newParty(t, nodes, Options{}, banyantest.NodeOptions(banyan.WithLogger(slog.New(slog.NewTextHandler(log, nil)))))
	p.opts.Expect = sims(p.names)
	for _, name := range p.names {
		p.fs[name] = &fullDisk{FS: vfs.NewMem()}
	}
	p.start(p.names...)
	synctest.Sleep(20 * time.Second)
	return outageTest{p, log}
}

func (o outageTest) close(name string) {
	if err := o.dbs[name].Close(); err != nil {
		o.t.Fatal(err)
	}
	delete(o.dbs, name)
}

func (o outageTest) ctx(name string) context.Context { return o.sim.Node(name).Context(o.t.Context()) }

// tryStart starts a node in the background, for half a minute.
func (o outageTest) tryStart(name string) <-chan error {
	result := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(o.t.Context(), 30*time.Second)
		defer cancel()
		d, err := start(ctx, o.sim.Node(name), o.fs[name], Options{Dir: "db", Expect: o.opts.Expect})
		if err == nil {
			o.t.Cleanup(func() { _ = d.Close() })
		}
		result <- err
	}()
	return result
}

func (o outageTest) says(what string, got any, want string) {
	o.t.Helper()
	o.t.Logf("%s: %v", what, got)
	if !strings.Contains(fmt.Sprint(got), want) {
		o.t.Errorf("%s does not say %q", what, want)
	}
}

func (o outageTest) statusSays(name, want string) {
	o.t.Helper()
	r, err := At(banyan.Atom(name)).Resilience(o.ctx(name))
	o.says("the status of "+name, fmt.Sprintf("%s, %v", r.Outage, err), want)
}

func (o outageTest) logs(want string) {
	o.t.Helper()
	if !o.log.has(want) {
		o.t.Errorf("the log lacks %q:\n%s", want, o.log.text.String())
	}
}

func (o outageTest) stopInTurn() {
	for _, name := range o.names {
		if err := o.dbs[name].HandOverVotes(o.t.Context()); err != nil {
			o.t.Fatal(err)
		}
		o.close(name)
		synctest.Sleep(5 * time.Second)
	}
}

// The last node has got all votes. The first one does not know that, and hears a majority of its own voters.
func TestStoppedInTurnNamesLastNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutageTest(t, 3)
		o.stopInTurn()
		const want = "the database needs n3@sim (unreachable: start it"
		first, second := o.tryStart("n1@sim"), o.tryStart("n2@sim")
		synctest.Sleep(10 * time.Second)
		o.logs(want)
		for _, name := range o.names[:2] {
			o.statusSays(name, want)
			_, err := Of(o.ctx(name))
			o.says("Of", err, want)
		}
		for _, err := range []error{<-first, <-second} {
			o.says("Start", err, want)
		}
		o.start(o.names...)
		synctest.Sleep(5 * time.Second)
		for name, d := range o.dbs {
			if why := databaseOf(d).member.waitsFor(); why != "" {
				t.Errorf("%s still says: %s", name, why)
			}
		}
	})
}

// The other remedy that the message gives.
func TestStoppedInTurnCanBeRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutageTest(t, 3)
		rows := partitioned[string, int](t, o.dbs["n1@sim"], "rows")
		update(t, o.dbs["n1@sim"], func(tx *Tx) error { return rows.Put(tx, "kept", 7) })
		o.stopInTurn()
		first, second := o.tryStart("n1@sim"), o.tryStart("n2@sim")
		synctest.Sleep(5 * time.Second)
		_, err := At("n1@sim").Recover(o.ctx("n1@sim"), "")
		o.says("Recover on the outdated node", err, "recover on another node")
		plan, err := At("n2@sim").Recover(o.ctx("n2@sim"), "")
		if err == nil {
			_, err = At("n2@sim").Recover(o.ctx("n2@sim"), plan.Database)
		}
		if err := errors.Join(err, <-second); err != nil {
			t.Fatal(err)
		}
		t.Log("the outdated node:", <-first)
		d, err := Of(o.ctx("n2@sim"))
		if err != nil {
			t.Fatal(err)
		}
		if sum, err := total(t.Context(), d, partitioned[string, int](t, d, "rows")); sum != 7 {
			t.Error(sum, err)
		}
	})
}

func TestLostMajorityNamesNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutageTest(t, 3)
		d := o.dbs["n1@sim"]
		rows := partitioned[string, int](t, d, "rows")
		o.close("n2@sim")
		synctest.Sleep(time.Minute)
		if o.log.has("waiting for a quorum") {
			t.Error("one node of three is reported as an outage")
		}
		o.close("n3@sim")
		synctest.Sleep(10 * time.Second)
		const want = "the database needs 1 of n2@sim, n3@sim (unreachable"
		o.logs(want)
		o.statusSays("n1@sim", want)
		err := d.Update(t.Context(), func(tx *Tx) error { return rows.Put(tx, "a", 1) })
		o.says("Update", err, want)
		if !errors.Is(err, ErrNoQuorum) {
			t.Error("it is no ErrNoQuorum")
		}
		brief, cancel := context.WithTimeout(t.Context(), tick)
		defer cancel()
		_, err = NewTable[int, int](brief, d, "other")
		o.says("NewTable", err, want)

		o.fs["n2@sim"] = vfs.NewMem()
		replaced := o.tryStart("n2@sim")
		synctest.Sleep(10 * time.Second)
		const empty = "n2@sim: running with an empty or different data directory"
		o.statusSays("n1@sim", empty)
		o.statusSays("n2@sim", empty)
		o.says("Start of the replaced node", <-replaced, empty)

		o.start("n3@sim")
		synctest.Sleep(5 * time.Second)
		o.logs("quorum restored")
	})
}

// The system group keeps its quorum. Each node fails on some rows, whether it has a replica of their group or not.
func TestTwoOfFiveNamesNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutageTest(t, 5)
		tables := map[string]*Table[int, int]{}
		for name, d := range o.dbs {
			tables[name] = partitioned[int, int](t, d, "rows", Partitioned())
		}
		key := -1
		var voters []uint64
		for len(voters) != 3 {
			key++
			if key == 1000 {
				t.Fatal("n1 has no group with three voters")
			}
			g, _ := databaseOf(o.dbs["n1@sim"]).member.watch.of(tables["n1@sim"].GroupOf(key))
			voters = votersOf(g.conf)
		}
		var down []string
		for _, name := range o.names[1:] {
			if slices.Contains(voters, databaseOf(o.dbs[name]).member.number) {
				down = append(down, name)
			}
		}
		for _, name := range down {
			o.sim.Isolate(name)
		}
		synctest.Sleep(5 * time.Second)
		for _, name := range o.names {
			if !slices.Contains(down, name) {
				err := o.dbs[name].Update(t.Context(), func(tx *Tx) error { return tables[name].Put(tx, key, 1) })
				o.says("Update on "+name, err, "needs 1 of "+strings.Join(down, ", "))
			}
		}
		o.sim.HealAll()
	})
}

// fill makes the disks of nodes full, and writes until they have failed.
func (o outageTest) fill(rows *Table[string, int], names ...string) {
	for _, name := range names {
		o.fs[name].(*fullDisk).full.Store(true)
	}
	for _, name := range names {
		for i := 0; o.dbs[name].Err() == nil; i++ {
			_ = o.dbs["n1@sim"].Update(o.t.Context(), func(tx *Tx) error { return rows.Put(tx, fmt.Sprint("pad", i), 0) })
		}
	}
}

// The bubble fails if a store leaves a goroutine.
func TestFullDiskIsReportedAtOnceAndLeaksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutageTest(t, 1)
		d, disk := o.dbs["n1@sim"], o.fs["n1@sim"].(*fullDisk)
		rows := partitioned[string, int](t, d, "rows", Stored(DiskRAM))
		put := func(tx *Tx) error { return Add(tx, rows, "count", 1) }
		for round := 1; round <= 4; round++ {
			update(t, d, put)
			o.fill(rows, "n1@sim")
			began := time.Now()
			_, openErr := NewTable[int, int](t.Context(), d, "other")
			_, readErr := total(t.Context(), d, rows)
			for _, err := range []error{d.Update(t.Context(), put), openErr, readErr} {
				if !errors.Is(err, ErrDead) || !errors.Is(err, syscall.ENOSPC) || errors.Is(err, ErrNoQuorum) {
					t.Fatalf("on a full disk: %v", err)
				}
			}
			if waited := time.Since(began); waited > 0 { // in virtual time
				t.Errorf("the errors took %v", waited)
			}
			synctest.Sleep(time.Minute)
			o.says("Update", d.Update(t.Context(), put), "is full: free 32 MiB")
			disk.full.Store(false)
			synctest.Sleep(time.Minute)
			if n, _, err := rows.Dirty(t.Context(), "count"); n != round || d.Err() != nil {
				t.Fatalf("round %d: count %d, %v, %v", round, n, err, d.Err())
			}
		}
		o.fill(rows, "n1@sim")
		delete(o.dbs, "n1@sim")
		if err := d.Close(); !errors.Is(err, syscall.ENOSPC) || len(databaseOf(d).replacedStores) > 0 {
			t.Errorf("Close: %v, with %d replaced stores", err, len(databaseOf(d).replacedStores))
		}
	})
}

func TestFullDisksOfMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutageTest(t, 3)
		put := func(name string) func() error {
			d := o.dbs[name]
			rows := partitioned[string, int](t, d, "rows")
			return func() error { return d.Update(t.Context(), func(tx *Tx) error { return rows.Put(tx, "a", 1) }) }
		}
		onFull, onHealthy := put("n1@sim"), put("n3@sim")
		o.fill(partitioned[string, int](t, o.dbs["n1@sim"], "rows"), "n1@sim", "n2@sim")
		synctest.Sleep(5 * time.Second)
		if err := onFull(); !errors.Is(err, ErrDead) || !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("on a full node: %v", err)
		}
		o.says("Update on the healthy node", onHealthy(), syscall.ENOSPC.Error())
		for _, name := range []string{"n2@sim", "n1@sim"} { // a full node works again as soon as the others have a quorum
			o.fs[name].(*fullDisk).full.Store(false)
			synctest.Sleep(time.Minute)
			if err := errors.Join(onFull(), onHealthy()); err != nil {
				t.Errorf("with space on %s: %v", name, err)
			}
		}
	})
}
