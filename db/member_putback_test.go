// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestFolderIsPutBack: a node's folder is put back from a copy that was made some starts ago, as a machine's snapshot
// does. What the node writes from then on is written, and not taken for what it had written after the copy was made.
func TestFolderIsPutBack(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		name := p.names[2]
		disk := vfs.NewCrashableMem()
		p.fs[name] = disk
		p.start(p.names...)
		p.until(time.Minute, "three voters everywhere", p.settled("3+0", "3+0"))
		put := func(from, n int) {
			t.Helper()
			tab := table[int, int](t, p.dbs[name], "rows")
			for i := range n {
				update(t, p.dbs[name], func(tx *Tx) error { return tab.Put(tx, from+i, 1) })
			}
		}
		stop := func() {
			t.Helper()
			if err := p.dbs[name].Close(); err != nil {
				t.Error(err)
			}
			delete(p.dbs, name)
		}
		put(0, 1)
		stop()
		copied := disk.CrashClone(vfs.CrashCloneCfg{})
		p.start(name)
		put(100, 100)
		stop()
		p.fs[name] = copied
		p.start(name)
		put(1000, 40)
		there := 0
		tab := table[int, int](t, p.dbs[p.names[0]], "rows")
		err := p.dbs[p.names[0]].View(t.Context(), func(tx *Tx) error {
			there = 0
			for _, err := range tab.All(tx, Range[int]{}) {
				if err != nil {
					return err
				}
				there++
			}
			return nil
		})
		if err != nil || there != 141 {
			t.Errorf("%d rows are there, %v; 141 were acknowledged", there, err)
		}
	})
}

// TestOnlyVoterIsPutBack: of two nodes the one that votes goes back to an earlier state of its folder. What it has
// forgotten is lost, and no node shows it any more, not even the one that still has it; what is written from then on is
// there, whoever writes it.
func TestOnlyVoterIsPutBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 2, Options{})
		p.opts.Expect = sims(p.names)
		voter, learner := p.names[0], p.names[1]
		disk := vfs.NewCrashableMem()
		p.fs[voter] = disk
		p.start(p.names...)
		p.until(time.Minute, "a voter and a learner", p.settled("1+1", "1+1"))
		tables := map[string]*Table[int, int]{}
		put := func(name string, from, n int) {
			t.Helper()
			tables[name] = table[int, int](t, p.dbs[name], "rows")
			for i := range n {
				update(t, p.dbs[name], func(tx *Tx) error { return tables[name].Put(tx, from+i, 1) })
			}
		}
		again := func() {
			t.Helper()
			if err := p.dbs[voter].Close(); err != nil {
				t.Error(err)
			}
			delete(p.dbs, voter)
			time.Sleep(2 * time.Second) //lint:sleep virtual time: nobody puts a folder back within the second
		}
		put(learner, 0, 10)
		again()
		copied := disk.CrashClone(vfs.CrashCloneCfg{})
		p.start(voter)
		put(learner, 100, 30)
		put(voter, 200, 30)
		again()
		p.fs[voter] = copied
		p.start(voter)
		time.Sleep(3 * tick) //lint:sleep virtual time: the learner hears the voter again
		seen := func(name string) (keys []int) {
			t.Helper()
			if err := p.dbs[name].View(t.Context(), func(tx *Tx) error {
				keys = nil
				for r, err := range tables[name].All(tx, Range[int]{}) {
					if err != nil {
						return err
					}
					keys = append(keys, r.Key)
				}
				return nil
			}); err != nil {
				t.Error(err)
			}
			return keys
		}
		if keys := seen(learner); len(keys) != 10 {
			t.Errorf("the learner sees %v", keys)
		}
		put(learner, 1000, 40)
		put(voter, 2000, 40)
		for _, name := range p.names {
			if keys := seen(name); len(keys) != 90 {
				t.Errorf("%s sees %d rows: %v", name, len(keys), keys)
			}
		}
		p.until(time.Minute, "the learner has a replica again", func() bool {
			_, ok, err := tables[learner].Dirty(t.Context(), 2039)
			_, old, err2 := tables[learner].Dirty(t.Context(), 200)
			return p.settled("1+1", "1+1")() && ok && !old && err == nil && err2 == nil
		})
	})
}

// TestCopyMeetsItsOriginal: a node runs on a copy of another one's folder, which was away when it started. When the two
// meet, the others go on with one of them, and nothing is lost.
func TestCopyMeetsItsOriginal(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 4, Options{})
		p.opts.Expect = sims(p.names[:3])
		disk := vfs.NewCrashableMem()
		p.fs[p.names[2]] = disk
		p.start(p.names[:3]...)
		p.until(time.Minute, "three voters everywhere", p.settled("3+0", "3+0"))
		p.fs[p.names[3]] = disk.CrashClone(vfs.CrashCloneCfg{})
		p.sim.Isolate(p.names[2])
		time.Sleep(10 * time.Second) //lint:sleep virtual time: the third one is taken for dead
		p.start(p.names[3])
		p.sim.HealAll()
		w := &writer{}
		w.run(t, p.dbs[p.names[0]])
		time.Sleep(20 * time.Second) //lint:sleep virtual time
		w.end(t, p.dbs[p.names[0]])
	})
}
