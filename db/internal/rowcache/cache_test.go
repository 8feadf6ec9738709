// SPDX-License-Identifier: Apache-2.0

package rowcache

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/banyan-go/banyan/db/internal/txn"
)

const (
	testGroup = 2
	testSlots = 4
)

// snapshot is a state of the group, with the Reader that was opened before it was taken.
type snapshot struct {
	Reader
	rows map[string]*Row
}

func (s snapshot) scan(r txn.Scan) (rows []*Row) {
	for _, row := range s.rows {
		if r.Covers(row.Key) {
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, compareRows)
	return rows
}

func sameRow(a, b *Row) bool {
	return a != nil && b != nil && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) && a.Version == b.Version
}

// model is a store whose changes take two steps, so that readers come between the announcement and the change.
type model struct {
	*rand.Rand
	cache  *Cache
	index  uint64
	rows   map[string]*Row // never changed, but replaced
	finish func()          // the change that is announced, or nil
}

func (m *model) key() []byte {
	n := m.IntN(40)
	return append(txn.Prefix(uint16(n%testSlots), uint32(1+m.IntN(2))), byte(n))
}

func (m *model) change() {
	if finish := m.finish; finish != nil {
		m.finish = nil
		finish()
		return
	}
	next, index := maps.Clone(m.rows), m.index+1
	if m.IntN(50) == 0 { // a snapshot of another history, which may be shorter
		done := m.cache.Replacing(testGroup)
		index = 1 + m.Uint64N(index)
		key := m.key()
		m.index, m.rows = index, map[string]*Row{string(key): {Key: key, Value: []byte("replaced"), Version: 1}}
		m.finish = done
		return
	}
	var b pebble.Batch // its methods fail only for an indexed batch
	for range 1 + m.IntN(3) {
		switch key, kind := m.key(), m.IntN(100); {
		case kind == 0:
			from := key[:txn.PrefixLen]
			_ = b.DeleteRange(from, txn.After(from), nil)
			maps.DeleteFunc(next, func(_ string, r *Row) bool { return bytes.HasPrefix(r.Key, from) })
		case kind < 30:
			_ = b.Delete(key, nil)
			delete(next, string(key))
		default:
			value := fmt.Append(nil, m.Int())
			_ = b.Set(key, txn.MarkRowWith(index, value), nil)
			next[string(key)] = &Row{Key: key, Value: value, Version: index}
		}
	}
	m.cache.Changing(testGroup, index, b.Reader())
	m.finish = func() { m.index, m.rows = index, next }
}

func TestCacheAgreesWithEverySnapshot(t *testing.T) {
	for seed, capacity := range []int{1 << 20, 100 << 10, 30 << 10} {
		m := &model{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), cache: New(capacity), rows: map[string]*Row{}}
		snapshots := make([]snapshot, 3)
		hits := 0
		for step := range 50_000 {
			s := &snapshots[m.IntN(len(snapshots))]
			switch m.IntN(8) {
			case 0:
				m.change()
			case 1, 2:
				r, header := m.cache.Open(testGroup)
				if r.IsNewest(header) && header.Index != m.index {
					t.Fatalf("seed %d, step %d: the header has index %d, want %d", seed, step, header.Index, m.index)
				}
				*s = snapshot{r.At(m.index), m.rows}
				s.AddHeader(&Header{Index: m.index})
			case 3, 4, 5:
				key := m.key()
				if got := s.Newest(key); got != nil && !sameRow(got, m.rows[string(key)]) {
					t.Fatalf("seed %d, step %d: the newest row of %x is not that of the store", seed, step, key)
				}
				want := s.rows[string(key)]
				if got := s.Get(key); got != nil && !sameRow(got, want) {
					t.Fatalf("seed %d, step %d: row %x is not that of the snapshot", seed, step, key)
				} else if got != nil {
					hits++
				} else if want != nil {
					s.Add(key, want.Value, want.Version)
				}
			default:
				prefix := txn.Prefix(0, uint32(1+m.IntN(2)))
				scan := txn.Scan{From: prefix, To: txn.After(prefix), More: testSlots - 1}
				if m.IntN(2) == 0 {
					scan.From, scan.To = append(prefix, byte(m.IntN(40))), append(prefix, byte(m.IntN(40)))
				}
				if got, ok := s.List(scan); ok && !slices.EqualFunc(got, s.scan(scan), sameRow) {
					t.Fatalf("seed %d, step %d: range %x is not that of the snapshot", seed, step, scan.From)
				} else if ok {
					hits++
				} else if IsWhole(scan) {
					s.AddList(scan, s.scan(scan))
				}
			}
			if size := m.cache.Size(); size < 0 || size > capacity {
				t.Fatalf("seed %d, step %d: the size is %d, and the capacity %d", seed, step, size, capacity)
			}
		}
		if hits < 1000 {
			t.Errorf("seed %d: only %d hits", seed, hits)
		}
	}
}

func TestWritesToOtherTablesDoNotKeepAListOut(t *testing.T) {
	c := New(1 << 20)
	r, _ := c.Open(testGroup)
	r = r.At(1)
	var b pebble.Batch
	_ = b.Set(append(txn.Prefix(0, 1), 0), txn.MarkRow(2), nil) // as in change
	c.Changing(testGroup, 2, b.Reader())
	for table, want := range map[uint32]bool{1: false, 2: true} {
		whole := txn.Scan{From: txn.Prefix(0, table), To: txn.After(txn.Prefix(0, table))}
		r.AddList(whole, nil)
		if _, ok := r.List(whole); ok != want {
			t.Errorf("table %d is cached: %v, want %v", table, ok, want)
		}
	}
}

func TestFullCacheStaysBoundedAndTakesNewRows(t *testing.T) {
	const capacity = 1 << 20
	c := New(capacity)
	fill := func(group uint64, rows int) (hits int) {
		r, _ := c.Open(group)
		for i := range rows {
			if key := fmt.Append(txn.Prefix(0, 1), i); r.Newest(key) != nil {
				hits++
			} else {
				r.Add(key, make([]byte, 100), 1)
			}
			if c.Size() > capacity {
				t.Fatalf("the size is %d", c.Size())
			}
		}
		return hits
	}
	fill(2, 20_000)
	for range 50 {
		fill(3, 100)
	}
	if hits := fill(3, 100); hits < 50 {
		t.Errorf("%d of 100 rows that are read often are cached", hits)
	}
}
