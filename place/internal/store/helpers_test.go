// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/wallclock"
)

// pass advances the virtual time of a bubble.
func pass(d time.Duration) {
	time.Sleep(d) //lint:sleep virtual time
}

// in returns the stored form of the time that is d from now.
func in(d time.Duration) int64 { return time.Now().Add(d).UnixMicro() }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openDB opens a database of one process, in memory.
func openDB(t *testing.T) *db.DB { return openDir(t, "") }

func openDir(t *testing.T, dir string) *db.DB {
	t.Helper()
	d, err := db.Open(dir)
	must(t, err)
	t.Cleanup(func() { must(t, d.Close()) })
	return d
}

func nodeName(i int) string { return fmt.Sprintf("n%d@sim", i+1) }

// openCluster starts a database on n simulated nodes.
func openCluster(t *testing.T, n int) (*banyantest.Sim, []*db.DB) {
	t.Helper()
	var names []string
	var o db.Options
	for i := range n {
		names, o.Expect = append(names, nodeName(i)), append(o.Expect, banyan.Atom(nodeName(i)))
	}
	sim := banyantest.Cluster(t, banyantest.Nodes(names...), banyantest.Latency(time.Millisecond, 3*time.Millisecond))
	sim.Connect()
	dbs := make([]*db.DB, n)
	var work sync.WaitGroup
	for i := range n {
		work.Go(func() {
			d, err := db.Start(t.Context(), sim.Node(names[i]), o)
			if err != nil {
				t.Error(err)
				return
			}
			dbs[i] = d
			t.Cleanup(func() { must(t, d.Close()) })
		})
	}
	work.Wait()
	if t.Failed() {
		t.FailNow()
	}
	pass(3 * time.Second) // every node has its replicas
	return sim, dbs
}

// openStore is a node's start. Several stores on one database stand for several nodes.
func openStore(t *testing.T, d *db.DB) *DB {
	s := Open(t.Context(), d, &wallclock.Clock{})
	t.Cleanup(s.Close)
	return s
}

func declare(t *testing.T, d *DB, k Kind) *Space {
	t.Helper()
	k.Saved, k.Check = true, func(int, bool) error { return nil }
	s, _, err := d.Entities(t.Context(), k)
	must(t, err)
	return s
}

func declareProcess(t *testing.T, d *DB, name string) *Space {
	t.Helper()
	s, err := d.Process(t.Context(), name, nil)
	must(t, err)
	return s
}

// holder has all shards of a kind under one token.
type holder []*Shard

func hold(s *Space, token uint64) (h holder) {
	for i := range s.shards {
		h = append(h, s.Shard(i, token))
	}
	return h
}

func (h holder) of(key string) *Shard { return h[ShardOf(key, len(h))] }

// record returns a record with a reminder at each of the times.
func record(data string, reminders ...int64) Record {
	r := Record{Exists: true, Version: 1, Data: []byte(data)}
	for i, at := range reminders {
		r.Reminders = append(r.Reminders, Reminder{fmt.Sprint("r", i), at, "ping", []byte{byte(i)}})
	}
	return r
}

// changedAt returns r with a time of change, which Save otherwise takes from the clock.
func changedAt(at int64, r Record) Record {
	r.Changed = at
	return r
}

// same compares records apart from their time of change.
func same(a, b Record) bool {
	return a.Exists == b.Exists && a.Version == b.Version && string(a.Data) == string(b.Data) &&
		(len(a.Reminders)+len(b.Reminders) == 0 || reflect.DeepEqual(a.Reminders, b.Reminders))
}

func load(t *testing.T, s *Shard, key string) (*Entry, Record) {
	t.Helper()
	e, r, err := s.Load(t.Context(), key)
	if err != nil {
		t.Fatalf("load %q: %v", key, err)
	}
	return e, r
}

func save(e *Entry, r Record) error {
	return await(context.Background(), func(done func(error)) { e.Save(r, done) })
}

// put loads and saves a key.
func put(t *testing.T, s *Shard, key string, r Record) *Entry {
	t.Helper()
	e, _ := load(t, s, key)
	if err := save(e, r); err != nil {
		t.Fatalf("save %q: %v", key, err)
	}
	return e
}

func expect(t *testing.T, s *Shard, key string, want Record) {
	t.Helper()
	if _, got := load(t, s, key); !same(got, want) {
		t.Errorf("key %q of %q: got %s, want %s", key, s.space.name, describe(got), describe(want))
	}
}

func describe(r Record) string {
	if !r.Exists {
		return "no record"
	}
	return fmt.Sprintf("version %d, %d bytes %.40q, reminders %v", r.Version, len(r.Data), r.Data, r.Reminders)
}

// due reads the whole index of a shard, in small pages.
func due(t *testing.T, s *Shard) (list []Wake) {
	t.Helper()
	for from := FirstWake; ; from = list[len(list)-1].Next() {
		page, err := s.Due(t.Context(), from, 7)
		must(t, err)
		if len(page) == 0 {
			return list
		}
		list = append(list, page...)
	}
}

func dump[K comparable, V any](t *testing.T, d *DB, table *db.Table[K, V]) map[K]V {
	t.Helper()
	rows := map[K]V{}
	must(t, d.db.View(t.Context(), func(tx *db.Tx) error {
		clear(rows)
		for row, err := range table.All(tx, db.Range[K]{}) {
			if err != nil {
				return err
			}
			rows[row.Key] = row.Value
		}
		return nil
	}))
	return rows
}

// checkIndex checks that the due rows are exactly those that the records name, and that none is after a reminder.
func checkIndex(t *testing.T, d *DB) {
	t.Helper()
	got, want := map[rowKey]bool{}, map[rowKey]bool{}
	for k, value := range dump(t, d, tablesOf(d).shards) {
		switch k.Family {
		case familyDue:
			got[k] = true
		case familyState:
			r, wake, err := decodeRecord(value)
			must(t, err)
			if Earlier(wake, r.FirstReminder()) != wake {
				t.Fatalf("key %q is woken at %d, but has a reminder at %d", k.Name, wake, r.FirstReminder())
			}
			if wake != 0 {
				want[shardID{k.Space, k.Slot}.key(dueKey(k.Name, wake))] = true
			}
		}
	}
	if !maps.Equal(got, want) {
		t.Fatalf("due rows: got %v, want %v", got, want)
	}
}

// logEntries returns how many entries the data groups have applied, each on the node that is furthest.
func logEntries(nodes ...*DB) (n uint64) {
	synctest.Wait()
	for shard := range 8 {
		group, most := tablesOf(nodes[0]).shards.GroupOf(rowKey{Slot: firstBucket(shard, 8)}), uint64(0)
		for _, d := range nodes {
			most = max(most, hooks.Reached(d.db, group))
		}
		n += most
	}
	return n
}

func now() int64 { return time.Now().UnixMicro() }
