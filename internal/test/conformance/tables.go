// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
)

// openOnAll opens a table on every node.
func openOnAll[K, V any](t *testing.T, c *Cluster, name string, options ...db.TableOption) []*db.Table[K, V] {
	tables := make([]*db.Table[K, V], len(c.Nodes))
	Check(t, together(len(tables), func(i int) (err error) {
		tables[i], err = db.NewTable[K, V](c.On(i), c.Nodes[i].DB, name, options...)
		return err
	}))
	return tables
}

func keysOf[K, V any](rows iter.Seq2[db.Row[K, V], error]) (keys []K, err error) {
	for r, err := range rows {
		if err != nil {
			return nil, err
		}
		keys = append(keys, r.Key)
	}
	return keys, nil
}

func testTables(t *testing.T, c *Cluster) {
	for name, options := range map[string][]db.TableOption{"plain": nil, "spread": {db.Partitioned()}} {
		tables, d, ctx := openOnAll[int, []byte](t, c, name, options...), c.Nodes[0].DB, c.On(0)
		var want []int
		for k := -300; k < 300; k++ {
			want = append(want, k)
		}
		Check(t, d.Update(ctx, func(tx *db.Tx) (err error) {
			for _, k := range want {
				err = errors.Join(err, tables[0].Put(tx, k, nil))
			}
			return err
		}))
		for k := range 3 { // more than a page has room for
			Check(t, d.Update(ctx, func(tx *db.Tx) error { return tables[0].Put(tx, k, make([]byte, 3<<19)) }))
		}
		Check(t, c.Nodes[1].DB.View(c.On(1), func(tx *db.Tx) error {
			all, err := keysOf(tables[1].All(tx, db.Range[int]{}))
			back, failed := keysOf(tables[1].Backward(tx, db.Within(-290, 5)))
			slices.Reverse(back)
			return errors.Join(err, failed, equal("all", fmt.Sprint(all), fmt.Sprint(want)), equal("back", fmt.Sprint(back), fmt.Sprint(want[10:305])))
		}))
		undo := errors.New("undo")
		err := d.Update(ctx, func(tx *db.Tx) error {
			err := errors.Join(tables[0].Delete(tx, 298), tables[0].Put(tx, 1000, nil))
			own, failed := keysOf(tables[0].All(tx, db.Within(297, 2000)))
			return errors.Join(err, failed, equal("own writes", fmt.Sprint(own), "[297 299 1000]"), undo)
		})
		Check(t, equal("error", fmt.Sprint(err), "undo"))
		if err := d.Update(ctx, func(tx *db.Tx) error { return tables[0].Create(tx, 298, nil) }); !errors.Is(err, db.ErrExists) {
			t.Errorf("create a row that exists: %v", err)
		}
		if err := d.Update(ctx, func(tx *db.Tx) error { return tables[0].Put(tx, 1, make([]byte, 5<<20)) }); !errors.Is(err, db.ErrTooLarge) {
			t.Errorf("write 5 MiB: %v", err)
		}
		Eventually(t, func() error {
			v, _, err := tables[2].Dirty(c.On(2), 1)
			return errors.Join(err, equal("length", len(v), 3<<19))
		})
		Check(t, d.Drop(ctx, name))
		if err := c.Nodes[1].DB.Update(c.On(1), func(tx *db.Tx) error { return tables[1].Put(tx, 1, nil) }); !errors.Is(err, db.ErrNoTable) {
			t.Errorf("write to a dropped table: %v", err)
		}
	}
}

func testSchema(t *testing.T, c *Cluster) {
	old, d, ctx := openOnAll[string, int](t, c, "prices")[0], c.Nodes[0].DB, c.On(0)
	Check(t, d.Update(ctx, func(tx *db.Tx) error { return old.Put(tx, "tea\x00", 3) }))
	if _, err := db.NewTable[int, int](ctx, d, "prices"); !errors.Is(err, db.ErrType) {
		t.Errorf("open with other keys: %v", err)
	}
	Check(t, db.Convert(ctx, d, "prices", func(r db.Row[string, int]) db.Row[string, string] {
		return db.Row[string, string]{Key: r.Key, Value: strings.Repeat("$", r.Value)}
	}))
	inspector := db.At(c.Nodes[1].Node.Name())
	row, _, err := inspector.Get(ctx, "prices", `"tea\u0000"`)
	Check(t, errors.Join(err, equal("converted", row.Value, `"$$$"`)))
	status, err := inspector.Status(ctx)
	Check(t, errors.Join(err, equal("nodes", len(status.Nodes), len(c.Nodes))))
}

// testSerializable provokes lost updates, read skew and phantoms from all nodes at once.
func testSerializable(t *testing.T, c *Cluster) {
	const workers, rounds, seats = 6, 8, 5
	balances := openOnAll[int, int](t, c, "balances", db.Partitioned())
	taken := openOnAll[int, bool](t, c, "taken", db.Partitioned())
	counters := openOnAll[string, int](t, c, "counters")
	Check(t, together(workers, func(w int) (err error) {
		node := w % len(c.Nodes)
		d, ctx, table := c.Nodes[node].DB, c.On(node), balances[node]
		for round := 0; round < rounds && err == nil; round++ {
			err = errors.Join(d.Update(ctx, func(tx *db.Tx) error {
				from, err := table.Get(tx, round%3)
				to, failed := table.Get(tx, 3+w%2)
				return errors.Join(err, failed, table.Put(tx, round%3, from-1), table.Put(tx, 3+w%2, to+1))
			}), d.View(ctx, func(tx *db.Tx) error {
				sum := 0
				for k := range 5 {
					v, err := table.Get(tx, k)
					sum += v
					if err != nil {
						return err
					}
				}
				return equal("sum in a view", sum, 0)
			}), d.Update(ctx, func(tx *db.Tx) error {
				keys, err := keysOf(taken[node].All(tx, db.Range[int]{}))
				if err != nil || len(keys) >= seats {
					return err
				}
				return taken[node].Put(tx, w*rounds+round, true)
			}), d.Update(ctx, func(tx *db.Tx) error { return db.Add(tx, counters[node], "rounds", 1) }))
		}
		return err
	}))
	Check(t, c.Nodes[0].DB.View(c.On(0), func(tx *db.Tx) error {
		even, err1 := balances[0].Get(tx, 3)
		counted, err2 := counters[0].Get(tx, "rounds")
		keys, err3 := keysOf(taken[0].All(tx, db.Range[int]{}))
		return errors.Join(err1, err2, err3, equal("credits", even, workers/2*rounds), equal("counter", counted, workers*rounds),
			equal("seats", len(keys), seats))
	}))
}

// testReread changes a row between two reads of one transaction.
func testReread(t *testing.T, c *Cluster) {
	table, d, ctx := openOnAll[int, int](t, c, "reread")[0], c.Nodes[0].DB, c.On(0)
	interfere := sync.OnceValue(func() error {
		result := make(chan error) // on this goroutine, it would join the transaction
		go func() { result <- d.Update(ctx, func(tx *db.Tx) error { return table.Put(tx, 1, 150) }) }()
		return <-result
	})
	Check(t, d.Update(ctx, func(tx *db.Tx) error {
		first, err := table.Get(tx, 1)
		err = errors.Join(err, interfere())
		_, again := table.Get(tx, 1)
		return errors.Join(err, again, table.Put(tx, 1, first+1))
	}))
	Check(t, d.View(ctx, func(tx *db.Tx) error {
		got, err := table.Get(tx, 1)
		return errors.Join(err, equal("value", got, 151))
	}))
}

// testFollow mirrors a table through large and small commits. Only the rows that change may be reported.
func testFollow(t *testing.T, c *Cluster) {
	const rows = 5000 // more than a request lists
	tables, d, ctx := openOnAll[int, string](t, c, "followed", db.Partitioned()), c.Nodes[0].DB, c.On(0)
	var mu sync.Mutex
	mirror, want, reported := map[int]string{}, map[int]string{}, 0
	write := func(from, to int, value string) { // "" deletes
		Check(t, d.Update(ctx, func(tx *db.Tx) (err error) {
			for k := from; k < to; k++ {
				if value == "" {
					delete(want, k)
					err = errors.Join(err, tables[0].Delete(tx, k))
				} else {
					want[k] = value
					err = errors.Join(err, tables[0].Put(tx, k, value))
				}
			}
			return err
		}))
	}
	expect := func(changes int) {
		t.Helper()
		Eventually(t, func() error {
			mu.Lock()
			defer mu.Unlock()
			return errors.Join(equal("mirrored", maps.Equal(mirror, want), true), equal("changes", reported, changes))
		})
	}
	write(0, rows, "first")
	result := make(chan error, 1)
	go func() {
		result <- tables[1].Follow(c.On(1), func(changes []db.Change[int, string]) error {
			mu.Lock()
			defer mu.Unlock()
			reported += len(changes)
			for _, c := range changes {
				if c.Deleted {
					delete(mirror, c.Key)
				} else {
					mirror[c.Key] = c.Value
				}
			}
			return nil
		})
	}()
	expect(rows)
	write(7, 8, strings.Repeat("large", 1000))
	write(8, 10, "")
	write(10, 11, "first") // the same value
	write(-1, 0, "new")
	expect(rows + 4)
	write(100, 1300, "second")
	expect(rows + 1204)

	got, err := tables[2].Fetch(c.On(2), []int{100, 8, -1})
	Check(t, errors.Join(err, equal("fetched", fmt.Sprint(got), "[{100 second false} {8  true} {-1 new false}]")))
	Check(t, d.Drop(ctx, "followed"))
	if err := <-result; !errors.Is(err, db.ErrNoTable) {
		t.Errorf("follow a table that is dropped: %v", err)
	}
}

// holder starts a process that can hold names.
func (c *Cluster) holder(node int) banyan.PID {
	ref, err := banyan.SpawnState(c.Nodes[node].Node, &ledger{})
	Check(c.t, err)
	return ref.PID()
}

// Token registers a name on the first node, and returns its token.
func (c *Cluster) Token(name string) (value uint64) {
	pid := c.holder(0)
	Eventually(c.t, func() error {
		token, err := c.Nodes[0].Placer.Names().Register(c.On(0), name, pid)
		value = token.Value()
		return err
	})
	return value
}

func testNames(t *testing.T, c *Cluster) {
	var pids []banyan.PID
	for i := range c.Nodes {
		pids = append(pids, c.holder(i))
	}
	last := uint64(0)
	for range 4 {
		tokens := make([]db.Token, len(c.Nodes))
		Eventually(t, func() error {
			err := together(len(c.Nodes), func(i int) error {
				token, err := c.Nodes[i].Placer.Names().Register(c.On(i), "leader", pids[i])
				if err == nil {
					tokens[i] = token
				}
				return err
			})
			if slices.ContainsFunc(tokens, db.Token.Valid) {
				return nil
			}
			return err
		})
		winner := slices.IndexFunc(tokens, db.Token.Valid)
		if slices.ContainsFunc(tokens[winner+1:], db.Token.Valid) || tokens[winner].Value() <= last {
			t.Fatalf("tokens %v after %d", tokens, last)
		}
		last = tokens[winner].Value()
		other := c.Nodes[(winner+1)%len(c.Nodes)]
		Eventually(t, func() error {
			h, _ := other.Placer.Names().WhereIs("leader")
			return equal("holder", h, db.NameHolder{PID: pids[winner], Token: last})
		})
		Check(t, c.Nodes[winner].Placer.Names().Unregister(c.On(winner), "leader"))
		err := other.DB.Update(t.Context(), func(tx *db.Tx) error { return other.Placer.Names().Check(tx, "leader", last) })
		if !errors.Is(err, db.ErrStale) {
			t.Errorf("check a token that was given back: %v", err)
		}
	}
}
