// SPDX-License-Identifier: Apache-2.0

package model

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/ets"
)

func init() {
	ets.RegisterRemote[int, int]()
	steps = append(steps,
		step{name: "table of rows", weight: 3, prepare: prepareTables, run: stepRows},
		step{name: "table with odd keys", weight: 1, prepare: prepareTables, run: stepOddKeys},
		step{name: "table with odd rows", weight: 1, prepare: prepareTables, run: stepOddRows},
		step{name: "table with an heir", weight: 2, prepare: prepareTables, run: stepHeir},
		step{name: "table read from afar", weight: 1, nodes: 2, rare: true, prepare: prepareTables, run: stepFarRows},
		step{name: "table in a file", weight: 1, rare: true, prepare: prepareTables, run: stepFile},
		step{name: "terms", weight: 1, run: stepTerms},
	)
}

// prepareTables makes and drops a table on each node, so that what serves all tables runs already, and notes another
// one that must survive everything.
func prepareTables(w *world) {
	if len(w.tables) > 0 {
		return
	}
	for _, n := range w.nodes {
		t, err := ets.NewSet[int, int](n, "steady")
		if err != nil {
			w.t.Fatal(err)
		}
		_ = t.Insert(1, 1)
		w.tables = append(w.tables, t)
	}
	w.examine(func() {
		for i, t := range w.tables {
			if v, ok := t.Lookup(1); !ok || v != 1 {
				w.broke("one table's trouble is its own: another one of the node has lost its rows: %v", t.Err())
			}
			if _, err := ets.NewSet[int, int](w.nodes[i], "another"); err != nil {
				w.unable("one table's trouble is its own: no other can be made", err)
			}
		}
	})
}

// stepRows compares a table with a map.
func stepRows(w *world, r *rand.Rand) {
	n := w.nodes[r.IntN(len(w.nodes))]
	var t ets.Table[int, int]
	opts, limit := []ets.Option(nil), 0
	if r.IntN(3) == 0 {
		limit = 1 + r.IntN(20)
		opts = append(opts, ets.Cap(limit), ets.Evict())
	}
	if s, err := ets.NewOrderedSet[int, int](n, "", opts...); err == nil && r.IntN(2) == 0 {
		t = s.Table
	} else if s, err := ets.NewSet[int, int](n, "", opts...); err == nil {
		t = s.Table
	} else {
		w.unable("a table can be made", err)
		return
	}
	type row struct {
		v    int
		end  time.Time // zero: never
		life time.Duration
	}
	rows := map[int]row{}
	for range 50 {
		k, v, d := r.IntN(20), r.IntN(1000), []time.Duration{time.Second, time.Hour, math.MaxInt64}[r.IntN(3)]
		switch r.IntN(6) {
		case 0:
			if err := t.Insert(k, v); err != nil {
				w.unable("a row can be inserted", err)
			}
			rows[k] = row{v: v}
		case 1:
			if err := t.InsertFor(k, v, d); err != nil {
				w.unable("a row can be inserted", err)
			}
			rows[k] = row{v, time.Now().Add(min(d, 10000*time.Hour)), d}
		case 2:
			_, _ = t.Delete(k)
			delete(rows, k)
		case 3:
			calls, existed := 0, false
			_, _, err := t.Compute(k, func(old int, ok bool) (int, bool) { calls, existed = calls+1, ok; return v, true })
			if calls != 1 || err != nil {
				w.broke("Compute calls its function once: %d times, %v", calls, err)
			}
			if m, known := rows[k]; known && existed { // it keeps its deadline
				rows[k] = row{v, m.end, m.life}
			} else if !existed {
				rows[k] = row{v: v}
			}
		case 4:
			rest(time.Duration(r.IntN(1000)) * time.Millisecond)
		case 5:
			func() {
				defer func() { _ = recover() }()
				_, _, _ = t.Compute(k, func(int, bool) (int, bool) { panic("no") })
			}()
		}
		for k, m := range rows {
			if d := time.Until(m.end); !m.end.IsZero() && d < 10*time.Millisecond {
				if _, ok := t.Lookup(k); ok && d < -10*time.Millisecond {
					w.broke("what expires is not seen: a row is, %v later", -d)
				}
				delete(rows, k)
				continue
			}
			if got, ok := t.Lookup(k); ok && got != m.v || !ok && limit == 0 {
				w.broke("every operation does to a table what it does to a map: row %d is %d, %v, want %d, which is to live %v", k, got, ok, m.v, m.life)
			} else if !ok {
				delete(rows, k) // evicted
			}
		}
	}
	if limit > 0 && t.Len() > limit {
		w.broke("a cap is exact: %d rows of %d", t.Len(), limit)
	}
}

func stepOddKeys(w *world, r *rand.Rand) {
	n := w.nodes[r.IntN(len(w.nodes))]
	t, err := ets.NewOrderedSetFunc[string, int](n, "", func(a, b string) int { return int(a[0]) - int(b[0]) })
	if err != nil {
		w.unable("a table can be made", err)
		return
	}
	_ = t.Insert("a", 1)
	func() {
		defer func() { _ = recover() }()
		_ = t.Insert("", 2)
	}()
	if v, ok := t.Lookup("a"); !ok || v != 1 {
		w.broke("a comparison that panics leaves the table as it was")
	}
}

// fragile is a row whose Clone panics from some time on.
type fragile struct {
	P    *int
	From time.Time
}

func (f fragile) Clone() fragile {
	if time.Now().After(f.From) {
		panic("Clone does not like it any more")
	}
	return f
}

func stepOddRows(w *world, r *rand.Rand) {
	n, to := w.nodes[r.IntN(len(w.nodes))], w.some(r, true)
	t, err := ets.NewSet[int, fragile](n, "", ets.Events(to.pid), ets.TTL(100*time.Millisecond))
	if err != nil {
		w.unable("a table can be made", err)
		return
	}
	_ = t.Insert(1, fragile{new(int), time.Now().Add(50 * time.Millisecond)})
	rest(3 * time.Second)
	if err := t.Err(); err != nil {
		w.unable("a Clone that panics costs an event, not the table", err)
	}
}

// stepHeir lets an owner end while its heir's mailbox is full, or not.
func stepHeir(w *world, r *rand.Rand) {
	n := w.nodes[r.IntN(len(w.nodes))]
	w.mu.Lock()
	w.pools++
	name := banyan.Atom(fmt.Sprint("heritage", w.pools))
	w.mu.Unlock()
	var once sync.Once
	gate, full := make(chan struct{}), r.IntN(2) == 0
	open := func() { once.Do(func() { close(gate) }) }
	heir, err := banyan.Go(n, func(self *banyan.Self) error {
		<-gate
		for {
			if _, err := self.Receive(self); err != nil {
				return err
			}
		}
	}, banyan.Mailbox(banyan.Limits{Messages: 2}))
	if err != nil {
		w.unable("a process can be started", err)
		return
	}
	defer open()
	w.own(n, heir)
	for range 3 {
		if full {
			_ = banyan.Send(outside(n), heir, 1)
		}
	}
	made, why := make(chan error, 1), reason(r)
	_, err = banyan.Go(n, func(self *banyan.Self) error {
		s, err := ets.NewSet[int, int](self, name, ets.Heir(heir, nil))
		if err == nil {
			err = s.Insert(1, 1)
		}
		made <- err
		return why
	})
	if err != nil {
		return
	}
	if err := <-made; err != nil {
		w.unable("a table can be made", err)
		return
	}
	rest(time.Second)
	open()
	w.examine(func() {
		if t, err := ets.ReadSet[int, int](n, name); err != nil || t.Len() != 1 {
			w.broke("the heir gets the table: it is gone, %v", err)
		}
	})
}

// served reports whether a table has a server on its node.
func served(n *banyan.Node, table banyan.Atom) bool {
	_, ok := n.Whereis("banyan_ets." + table)
	return ok
}

// stepFarRows goes through a table of another node while its owner is restarted.
func stepFarRows(w *world, r *rand.Rand) {
	a, b := w.pair(r)
	w.mu.Lock()
	w.pools++
	name := banyan.Atom(fmt.Sprint("far", w.pools))
	w.mu.Unlock()
	const rows = 2000
	start := func() (stop func()) {
		gate, up, down := make(chan struct{}), make(chan error, 1), make(chan struct{})
		_, err := banyan.Go(b, func(self *banyan.Self) error {
			defer close(down)
			s, err := ets.NewSet[int, int](self, name)
			for i := range rows {
				if err == nil {
					err = s.Insert(i, i)
				}
			}
			if err == nil {
				_, err = ets.Serve(self, s.ReadOnly())
			}
			up <- err
			<-gate
			return errors.New("a crash")
		})
		if err == nil {
			err = <-up
		}
		if err != nil {
			w.unable("a table can be served", err)
		}
		return func() { close(gate); <-down }
	}
	stop := start()
	at := r.IntN(rows)
	k := 0
	seen := map[int]int{}
	err := ets.At[int, int](name, b.Name()).Each(outside(a), func(key, _ int) bool {
		k++
		if k == at {
			stop()
			for range 3000 { // its server ends with it, and has a name; either may stand still meanwhile
				rest(100 * time.Millisecond)
				if !served(b, name) {
					break
				}
			}
			stop = start()
		}
		seen[key]++
		return true
	})
	stop()
	if err == nil && (len(seen) != rows || k != rows) {
		w.broke("a table of another node reads as one's own does: %d rows of %d, %d of them twice, and no error", len(seen), rows, k-len(seen))
	}
}

// stepFile saves rows and reads them again.
func stepFile(w *world, r *rand.Rand) {
	type value struct {
		Paid *bool
		N    *int
		S    string
	}
	n := w.nodes[r.IntN(len(w.nodes))]
	t, err := ets.NewSet[int, value](n, "")
	if err != nil {
		w.unable("a table can be made", err)
		return
	}
	paid, zero, large := r.IntN(2) == 0, r.IntN(2), string(make([]byte, r.IntN(3)*70_000))
	rows := 1 + r.IntN(600)
	for i := range rows {
		_ = t.Insert(i, value{&paid, &zero, large})
	}
	path := filepath.Join(w.t.TempDir(), "table")
	if err := t.Save(path); err != nil {
		w.broke("a table can be saved: %d rows of %d bytes: %v", rows, len(large), err)
		return
	}
	_ = t.DeleteAll()
	if got, err := t.Load(path); got != rows || err != nil {
		w.broke("a table comes back from its file: %d rows of %d, %v", got, rows, err)
	}
	if v, ok := t.Lookup(0); !ok || v.Paid == nil || v.N == nil || *v.Paid != paid || *v.N != zero || v.S != large {
		w.broke("a row comes back from a file as it was")
	}
}

// stepTerms compares terms that are the same but for the order of their pairs.
func stepTerms(w *world, r *rand.Rand) {
	var m etf.Map
	for i := range 1 + r.IntN(20) {
		var k any = i
		switch r.IntN(4) {
		case 0:
			k = float64(r.IntN(20)) / 2
		case 1:
			k = etf.Atom(fmt.Sprint(i))
		case 2:
			k = registered{i}
		}
		same := false
		for _, p := range m {
			same = same || etf.Equal(p.Key, k)
		}
		if !same {
			m = append(m, etf.Pair{Key: k, Value: i})
		}
	}
	other := append(etf.Map(nil), m...)
	r.Shuffle(len(other), func(i, j int) { other[i], other[j] = other[j], other[i] })
	k1, err1 := etf.Key(m)
	k2, err2 := etf.Key(other)
	if !etf.Equal(m, other) || etf.Compare(m, other) != 0 {
		w.broke("maps with the same pairs are equal")
	}
	if err1 == nil && err2 == nil && k1 != k2 {
		w.broke("equal terms have the same key")
	}
}

type registered struct{ N int }

func init() { banyan.RegisterType[registered]("model registered") }
