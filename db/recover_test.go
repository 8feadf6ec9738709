// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestRecover: two of three nodes are lost for good. What the third has can be read at once, and written when
// somebody has confirmed it; then others join.
func TestRecover(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 4, Options{Expect: sims([]string{"n1@sim", "n2@sim", "n3@sim"})})
		p.start(p.names[:3]...)
		d := p.dbs["n3@sim"]
		counts := partitioned[string, int](t, d, "counts", Partitioned())
		update(t, d, func(tx *Tx) error { return errors.Join(counts.Put(tx, "a", 7), counts.Put(tx, "b", 8)) })
		if _, err := d.Recover(t.Context(), ""); !errors.Is(err, ErrNotLost) {
			t.Errorf("with all nodes there: %v", err)
		}
		time.Sleep(time.Second) //lint:sleep virtual time: the third node has what was written
		for _, name := range []string{"n1@sim", "n2@sim"} {
			p.sim.Kill(name)
			_ = p.dbs[name].Close() // its node is gone
			delete(p.dbs, name)
		}
		time.Sleep(3 * time.Second) //lint:sleep virtual time
		if err := d.Update(t.Context(), func(tx *Tx) error { return counts.Put(tx, "a", 1) }); !errors.Is(err, ErrNoQuorum) {
			t.Errorf("without a majority an update ends with %v", err)
		}
		checkStates(t, p, "n3@sim", "unknown", "unknown", "up")
		ctx := p.sim.Node("n3@sim").Context(t.Context())
		row, ok, err := At("n3@sim").Stale().Get(ctx, "counts", "a")
		if err != nil || !ok || row.Value != "7" {
			t.Errorf("without a majority there is %v %v, %v", row, ok, err)
		}
		r, err := At("n3@sim").Recover(ctx, "")
		if err != nil || r.Done || len(r.Groups) != len(groups()) || len(r.Lost) != 2 || len(r.Groups[1].Tables) != 1 {
			t.Fatalf("%+v, %v", r, err)
		}
		if _, err := At("n3@sim").Recover(ctx, "another"); !errors.Is(err, ErrNotLost) {
			t.Errorf("with the name of another database: %v", err)
		}
		r, err = At("n3@sim").Recover(ctx, r.Database)
		if err != nil || !r.Done {
			t.Fatalf("%+v, %v", r, err)
		}
		sum, err := total(t.Context(), d, counts)
		if err != nil || sum != 15 {
			t.Errorf("after the recovery there are %d, %v", sum, err)
		}
		p.fs["n4@sim"] = vfs.NewMem()
		p.start("n4@sim")
		update(t, p.dbs["n4@sim"], func(tx *Tx) error {
			return partitioned[string, int](t, p.dbs["n4@sim"], "counts", Partitioned()).Put(tx, "c", 1)
		})
		// One that is silent is removed at once, one that lives is waited for.
		if err := d.Remove(t.Context(), "n9@sim"); !errors.Is(err, ErrNoNode) {
			t.Errorf("a node that is none: %v", err)
		}
		time.Sleep(5 * time.Second) //lint:sleep virtual time
		if err := At("n3@sim").Remove(ctx, banyan.Atom("n4@sim")); err != nil {
			t.Error(err)
		}
		if sum, err := total(t.Context(), d, counts); err != nil || sum != 16 {
			t.Errorf("when the other node has left there are %d, %v", sum, err)
		}
	})
}

// TestBeginEmpty: three of five nodes are lost for good, and with them all replicas of a group. The others go on with
// what they have; the group begins anew, with nothing.
func TestBeginEmpty(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 5, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		p.until(time.Minute, "five nodes have their replicas", p.settled("5+0", "3+0"))
		counts := partitioned[string, int](t, p.dbs["n1@sim"], "counts", Partitioned())
		update(t, p.dbs["n1@sim"], func(tx *Tx) (err error) {
			for i := range 100 {
				err = errors.Join(err, counts.Put(tx, fmt.Sprint(i), 1))
			}
			return err
		})
		var lost []string
		var left []*DB
		group := txn.Disk.Groups()[3]
		for _, name := range p.names {
			if _, ok := databaseOf(p.dbs[name]).host().Status(group); ok {
				lost = append(lost, name)
			} else {
				left = append(left, p.dbs[name])
			}
		}
		for _, name := range lost {
			p.sim.Kill(name)
			_ = p.dbs[name].Close() // its node is gone
			delete(p.dbs, name)
		}
		time.Sleep(3 * time.Second) //lint:sleep virtual time
		r, err := left[0].Recover(t.Context(), "")
		if err != nil || len(r.Empty) == 0 || len(r.Empty[0].Tables) != 1 {
			t.Fatalf("%+v, %v", r, err)
		}
		if _, err := left[0].BeginEmpty(t.Context(), r.Database); !errors.Is(err, ErrNotLost) {
			t.Errorf("before the others are recovered: %v", err)
		}
		for _, d := range left {
			if _, err := d.Recover(t.Context(), r.Database); err != nil && !errors.Is(err, ErrNotLost) {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second) //lint:sleep virtual time
		}
		r, err = left[0].BeginEmpty(t.Context(), r.Database)
		if err != nil || !r.Done {
			t.Fatalf("%+v, %v", r, err)
		}
		time.Sleep(5 * time.Second) //lint:sleep virtual time
		for _, d := range left {
			sum, err := total(t.Context(), d, partitioned[string, int](t, d, "counts", Partitioned()))
			if err != nil || sum == 0 || sum >= 100 {
				t.Errorf("%d of 100 rows are left, %v", sum, err)
			}
		}
		for _, d := range left {
			update(t, d, func(tx *Tx) (err error) {
				for i := range 100 {
					err = errors.Join(err, counts.Put(tx, fmt.Sprint(i), 1))
				}
				return err
			})
		}
		if list, err := left[1].Tables(t.Context()); err != nil || len(list) != 1 || list[0].Lost == 0 {
			t.Errorf("the table does not say that it has lost rows: %+v, %v", list, err)
		}
	})
}

// TestRecoverOnEachNode: a script recovers both nodes that are left, one right after the other. They stay one
// database.
func TestRecoverOnEachNode(t *testing.T) { recoverOnEachNode(t, false) }

// TestRecoverOnTwoNodesAtOnce: one is refused, or both; it works when they try again in turn.
func TestRecoverOnTwoNodesAtOnce(t *testing.T) { recoverOnEachNode(t, true) }

func recoverOnEachNode(t *testing.T, atOnce bool) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 5, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		counts := partitioned[string, int](t, p.dbs["n1@sim"], "counts", Replicas(5))
		p.until(time.Minute, "five voters", func() bool { return p.shape(txn.GroupOf(counts.at("a"))) == "5+0" })
		pause(t.Context(), time.Second)
		for _, name := range p.names[:3] {
			p.sim.Kill(name)
			_ = p.dbs[name].Close() // its node is gone
			delete(p.dbs, name)
		}
		pause(t.Context(), 3*time.Second)
		var recovered sync.Map
		recoverOn := func(d *DB, mayBeRefused bool) {
			r, err := d.Recover(t.Context(), databaseName(databaseOf(d).cluster()))
			if err != nil && !errors.Is(err, ErrNotLost) && !(mayBeRefused && errors.Is(err, ErrRecovering)) {
				t.Error(err)
			}
			for _, g := range r.Groups {
				if _, twice := recovered.Swap(g.Group, true); twice {
					t.Errorf("group %d goes on twice", g.Group)
				}
			}
		}
		if atOnce {
			var both sync.WaitGroup
			for _, d := range p.dbs {
				both.Go(func() { recoverOn(d, true) })
			}
			both.Wait()
		}
		for _, name := range p.names[3:] {
			recoverOn(p.dbs[name], false)
		}
		pause(t.Context(), 5*time.Second)
		for i, name := range p.names[3:] {
			update(t, p.dbs[name], func(tx *Tx) error { return counts.Put(tx, name, 1) })
			if sum, err := total(t.Context(), p.dbs[name], counts); sum != i+1 || err != nil {
				t.Errorf("%s sees %d of %d rows, %v", name, sum, i+1, err)
			}
		}
	})
}

// TestCloseWhileRemoving: a node that waits for another one to leave can be closed.
func TestCloseWhileRemoving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 2, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		p.until(time.Minute, "a voter and a learner", p.settled("1+1", "1+1"))
		ctx, cancel := context.WithTimeout(t.Context(), tick)
		defer cancel()
		if err := At("n1@sim").Remove(p.sim.Node("n1@sim").Context(ctx), "n2@sim"); err == nil {
			t.Fatal("the node has left already")
		}
		began := time.Now()
		if err := p.dbs["n1@sim"].Close(); err != nil || time.Since(began) > 5*time.Second {
			t.Errorf("closed after %v: %v", time.Since(began), err)
		}
	})
}
