// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
)

func init() {
	banyan.RegisterType[basket]("#{}")
	banyan.RegisterType[widerBasket]("#{}")
	banyan.RegisterType[shallowBasket]("#{}")
}

type basket struct {
	Items []string
	Tags  map[string]int
	Next  *int
}

type widerBasket struct {
	Items []string
	Owner string
}

func newBasket(n int) basket { return basket{[]string{fmt.Sprint(n)}, map[string]int{"n": n}, &n} }

func (b basket) spoil() {
	b.Items[0] = "spoiled"
	b.Tags["spoiled"] = 1
	*b.Next = -1
}

// shallowBasket has a Clone method that shares its slice.
type shallowBasket struct{ Items []string }

func (b shallowBasket) Clone() shallowBasket { return b }

func openTable[K, V any](t *testing.T, d *DB, name string, options ...TableOption) *Table[K, V] {
	t.Helper()
	tb, err := NewTable[K, V](t.Context(), d, name, options...)
	noError(t, err)
	return tb
}

// TestReadsFollowWrites reads in all ways between random writes, and changes all that it gets.
func TestReadsFollowWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		for i, options := range [][]TableOption{{}, {Partitioned()}, {Stored(RAM)}, {Stored(DiskRAM), Partitioned()}} {
			tb := openTable[int, basket](t, d, fmt.Sprint("baskets", i), options...)
			synctest.Wait() // a View that meets its prepared marks would run twice
			rng, model := rand.New(rand.NewPCG(uint64(i), 0)), map[int]int{}
			check := func(k int, got basket, ok bool, err error) {
				t.Helper()
				noError(t, err)
				n, exists := model[k]
				if ok != exists || ok && !reflect.DeepEqual(got, newBasket(n)) {
					t.Fatalf("table %d, key %d: got %v, %v; want %d, %v", i, k, got, ok, n, exists)
				}
				if ok {
					got.spoil()
				}
			}
			for step := range 1000 {
				switch k := rng.IntN(50); rng.IntN(8) {
				case 0, 1:
					update(t, d, func(tx *Tx) error { return tb.Put(tx, k, newBasket(step)) })
					model[k] = step
				case 2:
					update(t, d, func(tx *Tx) error { return tb.Delete(tx, k) })
					delete(model, k)
				case 3, 4:
					got, ok, err := tb.Dirty(t.Context(), k)
					check(k, got, ok, err)
				case 5:
					noError(t, d.View(t.Context(), func(tx *Tx) error {
						got, ok, err := tb.Lookup(tx, k)
						check(k, got, ok, err)
						return nil
					}))
				default:
					r, keys := Range[int]{}, slices.Sorted(maps.Keys(model))
					if rng.IntN(2) == 0 {
						r = Within(k, k+10)
						keys = slices.DeleteFunc(keys, func(n int) bool { return n < k || n >= k+10 })
					}
					scan := tb.All
					if rng.IntN(2) == 0 {
						scan = tb.Backward
						slices.Reverse(keys)
					}
					noError(t, d.View(t.Context(), func(tx *Tx) error {
						var got []int
						for row, err := range scan(tx, r) {
							check(row.Key, row.Value, true, err)
							got = append(got, row.Key)
						}
						want(t, got, keys)
						return nil
					}))
				}
			}
		}
	})
}

func TestDirtyOfAFlatValueDoesNotAllocate(t *testing.T) {
	d := openOn(t, vfs.NewMem())
	for _, storage := range []Storage{Disk, RAM} {
		tb := openTable[int, int](t, d, storage.String(), Stored(storage))
		update(t, d, func(tx *Tx) error { return tb.Put(tx, 1, 1) })
		want(t, testing.AllocsPerRun(10_000, func() {
			_, _, err := tb.Dirty(t.Context(), 1)
			noError(t, err)
		}), 0)
	}
}

func TestShallowCloneMethodDoesNotShareRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		tb := openTable[int, shallowBasket](t, d, "baskets", Stored(RAM))
		update(t, d, func(tx *Tx) error { return tb.Put(tx, 1, shallowBasket{[]string{"a"}}) })
		for range 2 {
			got, _, err := tb.Dirty(t.Context(), 1)
			noError(t, err)
			want(t, got.Items, "[a]")
			got.Items[0] = "spoiled"
		}
	})
}

// Only decoding shows the unknown fields of a row that has no schema. The second handle does not decode it.
func TestKeptValueReportsUnknownFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		first, second := openTable[int, basket](t, d, "baskets"), openTable[int, basket](t, d, "baskets")
		wider := openTable[int, widerBasket](t, d, "wider")
		update(t, d, func(tx *Tx) error { return wider.Put(tx, 1, widerBasket{Items: []string{"a"}, Owner: "ann"}) })
		update(t, d, func(tx *Tx) error {
			stored, _, err := tx.get(wider.at(1))
			return cmp.Or(err, tx.write(txn.Write{Key: first.at(1), Value: stored}))
		})
		_, _, err := first.Dirty(t.Context(), 1)
		noError(t, err)
		update(t, d, func(tx *Tx) error {
			b, err := second.Get(tx, 1)
			return cmp.Or(err, second.Put(tx, 1, b))
		})
		noError(t, d.View(t.Context(), func(tx *Tx) error {
			stored, _, err := tx.get(first.at(1))
			want(t, bytes.Contains(stored, []byte("ann")), true)
			return err
		}))
	})
}

// TestViewKeepsItsMomentWhileTheCacheMovesOn reads rows in a View that were written and cached after it began.
func TestViewKeepsItsMomentWhileTheCacheMovesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		tb := table[int, int](t, d, "numbers")
		put := func(v int) {
			update(t, d, func(tx *Tx) error { return cmp.Or(tb.Put(tx, 1, v), tb.Put(tx, 2, v)) })
			want(t, len(rows(t, d, tb, Range[int]{}, false)), 2)
			got, _, err := tb.Dirty(t.Context(), 2)
			noError(t, err)
			want(t, got, v)
		}
		put(1)
		noError(t, d.View(t.Context(), func(tx *Tx) error {
			_, err := tb.Get(tx, 1)
			concurrently(func() { put(2) })
			got, _ := tb.Get(tx, 2)
			want(t, got, 1)
			for row := range tb.All(tx, Range[int]{}) {
				want(t, row.Value, 1)
			}
			return err
		}))
		want(t, rows(t, d, tb, Range[int]{}, false), "[1=2 2=2]")
	})
}

func TestRangeInOnePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, vfs.NewMem())
		// Keys 0 to 2 are three partitions, of which the first two share a slot.
		names := [][]byte{[]byte("a"), nil, []byte("b")}
		for i := 0; txn.PartSlot(txn.Disk, names[1]) != txn.PartSlot(txn.Disk, names[0]); i++ {
			names[1] = fmt.Append(nil, i)
		}
		by := openTable[int, int](t, d, "by", PartitionBy("third", func(k int) []byte { return names[k%3] }))
		each := openTable[int, int](t, d, "each", Partitioned())
		plain := table[int, int](t, d, "plain")
		update(t, d, func(tx *Tx) (err error) {
			for k := range 10 {
				err = cmp.Or(err, by.Put(tx, k, 0), each.Put(tx, k, 0), plain.Put(tx, k, 0))
			}
			return err
		})
		want(t, rows(t, d, by, Within(0, 3), false), "[0=0 1=0 2=0]")
		want(t, rows(t, d, by, WithinPartition(0, 9), false), "[0=0 3=0 6=0]")
		want(t, rows(t, d, by, Range[int]{Partition: new(4)}, true), "[7=0 4=0 1=0]")
		want(t, rows(t, d, each, WithinPartition(3, 9), false), "[3=0]")
		want(t, rows(t, d, each, Range[int]{From: new(4), Partition: new(3)}, false), "[]")
		want(t, rows(t, d, plain, WithinPartition(3, 5), false), "[3=0 4=0]")

		attempts := 0
		update(t, d, func(tx *Tx) error {
			count := 0
			for range by.All(tx, Range[int]{Partition: new(2)}) {
				count++
			}
			want(t, len(tx.parts), 1)
			attempts++
			if attempts == 1 {
				concurrently(func() { update(t, d, func(tx *Tx) error { return by.Put(tx, 11, 0) }) })
			}
			return by.Put(tx, 2, count)
		})
		want(t, rows(t, d, by, WithinPartition(2, 3), false), "[2=4]")
	})
}

func TestOwnWritesInRanges(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	key := func(n int) []byte { return append(txn.Prefix(uint16(n%3), 1), byte(n>>8), byte(n)) }
	p := new(part)
	for range 3000 {
		if k := key(rng.IntN(1000)); rng.IntN(5) == 0 {
			delete(p.writes, string(k)) // as a nested Update that fails
		} else {
			p.write(txn.Write{Key: k})
		}
		from := key(3 * rng.IntN(330))
		s := txn.Scan{From: from, To: txn.SameSlot(key(rng.IntN(1000)), from), More: uint16(rng.IntN(3))}
		covered := 0
		for _, w := range p.writes {
			if s.Covers(w.Key) {
				covered++
			}
		}
		if got := p.between(s); len(got) != covered {
			t.Fatalf("%d writes in the range, want %d", len(got), covered)
		}
	}
	if runs := len(p.written.runs); runs > 11 {
		t.Errorf("%d runs", runs)
	}
}

// partitionedParty returns three nodes with a partitioned table of 100 zeros.
func partitionedParty(t *testing.T) (*party, map[string]*Table[int, int]) {
	p := newParty(t, 3, Options{})
	p.opts.Expect = sims(p.names)
	p.start(p.names...)
	p.until(time.Minute, "three voters everywhere", p.settled("3+0", "3+0"))
	tables := map[string]*Table[int, int]{}
	for _, n := range p.names {
		tables[n] = openTable[int, int](t, p.dbs[n], "numbers", Partitioned())
	}
	setAll(t, p.dbs[p.names[0]], tables[p.names[0]], 0)
	return p, tables
}

func setAll(t *testing.T, d *DB, tb *Table[int, int], v int) {
	update(t, d, func(tx *Tx) (err error) {
		for k := range 100 {
			err = cmp.Or(err, tb.Put(tx, k, v))
		}
		return err
	})
}

func sumAll(t *testing.T, d *DB, tb *Table[int, int]) (sum int, err error) {
	err = d.View(t.Context(), func(tx *Tx) error {
		sum = 0
		for k := range 100 {
			v, err := tb.Get(tx, k)
			if err != nil {
				return err
			}
			sum += v
		}
		return nil
	})
	return sum, err
}

func TestViewOfAllGroupsTakesOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, tables := partitionedParty(t)
		const delay = 2 * time.Millisecond
		for i, a := range p.names {
			p.sim.Delay(a, p.names[(i+1)%3], delay, delay)
		}
		time.Sleep(time.Minute) //lint:sleep virtual time
		for _, n := range p.names {
			began := time.Now()
			_, err := sumAll(t, p.dbs[n], tables[n])
			noError(t, err)
			if took := time.Since(began); took < 2*delay || took >= 4*delay {
				t.Errorf("%s: the View took %v of virtual time, and a round trip takes %v", n, took, 2*delay)
			}
		}
	})
}

func TestViewSeesEachCommitOfOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, tables := partitionedParty(t)
		for v := range 12 {
			writer, reader := p.names[v%3], p.names[v/3%3]
			setAll(t, p.dbs[writer], tables[writer], v)
			sum, err := sumAll(t, p.dbs[reader], tables[reader])
			noError(t, err)
			want(t, sum, 100*v)
		}
		var stop atomic.Bool
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			for v := 0; !stop.Load(); v++ {
				setAll(t, p.dbs[p.names[0]], tables[p.names[0]], v)
				time.Sleep(time.Millisecond) //lint:sleep virtual time
			}
		}()
		for i := range 30 {
			sum, err := sumAll(t, p.dbs[p.names[i%3]], tables[p.names[i%3]])
			noError(t, err)
			want(t, sum%100, 0)
		}
		stop.Store(true)
		<-stopped

		time.Sleep(time.Minute) //lint:sleep virtual time
		alone, other := p.names[0], p.names[1]
		p.sim.Isolate(alone)
		if sum, err := sumAll(t, p.dbs[alone], tables[alone]); err == nil {
			t.Errorf("an isolated node reads %d", sum)
		}
		_, err := sumAll(t, p.dbs[other], tables[other])
		noError(t, err)
	})
}
