// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
)

// This file is the conformance suite of Rows. It knows an implementation only as a backend.

// backend is an empty store.
type backend struct {
	nodes int
	// rows returns a shard as a new holder on a node sees it. Shards 0 and 1 can share a transaction.
	rows func(node, shard int, token uint64) Rows
	// transactions counts the write transactions so far. It may include a few of the backend's own.
	transactions func() uint64
	// tooLarge is the size of a value that no commit can store.
	tooLarge int
	// cut drops what a node sends, or what it receives, until heal. It is nil if there is no network.
	cut func(node int, outgoing bool) (heal func())
}

// testRows runs the suite. with must call its argument with a new backend.
func testRows(t *testing.T, with func(*testing.T, func(*testing.T, backend))) {
	for _, c := range []struct {
		name string
		test func(*testing.T, backend)
	}{
		{"Fence", rowsFence},
		{"StaleShardFailsAlone", rowsStaleShardFailsAlone},
		{"Atomic", rowsAtomic},
		{"Scan", rowsScan},
		{"ReadYourWrites", rowsReadYourWrites},
		{"TooLargeFailsAlone", rowsTooLargeFailsAlone},
		{"Transactions", rowsTransactions},
	} {
		t.Run(c.name, func(t *testing.T) { with(t, c.test) })
	}
}

func row(name, value string) Row { return Row{Key: stateKey(name), Value: []byte(value)} }

func removal(name string) Row { return Row{Key: stateKey(name), Delete: true} }

// begin starts a commit. The channel receives its result.
func begin(r Rows, writes ...Row) <-chan error {
	result := make(chan error, 1)
	r.Commit(writes, func(err error) { result <- err })
	return result
}

const absent = "(absent)"

func get(t *testing.T, r Rows, name string) string {
	t.Helper()
	value, ok, err := r.Get(t.Context(), stateKey(name))
	must(t, err)
	if !ok {
		return absent
	}
	return string(value)
}

func expectRow(t *testing.T, r Rows, name, want string) {
	t.Helper()
	if got := get(t, r, name); got != want {
		t.Fatalf("row %q: got %.40q, want %.40q", name, got, want)
	}
}

// scanAll reads a family from a key on, in pages.
func scanAll(ctx context.Context, r Rows, from Key, limit int) (list []Row, err error) {
	for {
		page, err := r.Scan(ctx, from, limit)
		if len(page) > limit {
			err = fmt.Errorf("a page has %d rows, with limit %d", len(page), limit)
		}
		if err != nil || len(page) == 0 {
			return list, err
		}
		list, from = append(list, page...), page[len(page)-1].Key
		from.Sub += "\x00"
	}
}

// Any first operation acquires the shard. An earlier holder can then neither write, delete nor restore a row.
func rowsFence(t *testing.T, b backend) {
	ctx := t.Context()
	for shard, first := range []func(Rows) error{
		func(r Rows) error { _, _, err := r.Get(ctx, stateKey("other")); return err },
		func(r Rows) error { _, err := r.Scan(ctx, dueKey("", 0), 1); return err },
		func(r Rows) error { return <-begin(r, row("other", "x")) },
	} {
		old, next := b.rows(0, shard, 5), b.rows(b.nodes-1, shard, 7)
		must(t, <-begin(old, row("kept", "old"), row("deleted", "old")))
		must(t, first(next))
		if err := <-begin(old, row("kept", "stale")); !errors.Is(err, ErrStale) {
			t.Fatalf("commit of the old holder: got %v, want ErrStale", err)
		}
		must(t, <-begin(next, removal("deleted")))
		for _, w := range []Row{removal("kept"), row("deleted", "stale")} {
			if err := <-begin(old, w); !errors.Is(err, ErrStale) {
				t.Fatalf("further commit of the old holder: got %v, want ErrStale", err)
			}
		}
		if err := first(b.rows(0, shard, 6)); !errors.Is(err, ErrStale) {
			t.Fatalf("first operation with a lower token: got %v, want ErrStale", err)
		}
		expectRow(t, next, "kept", "old")
		expectRow(t, next, "deleted", absent)
		must(t, <-begin(next, row("kept", "new")))
	}
}

func rowsStaleShardFailsAlone(t *testing.T, b backend) {
	lost, held, next := b.rows(0, 0, 1), b.rows(0, 1, 1), b.rows(b.nodes-1, 0, 2)
	must(t, errors.Join(<-begin(lost, row("k", "first")), <-begin(held, row("k", "first"))))
	expectRow(t, next, "k", "first")
	var stale, valid []<-chan error
	for i := range 20 {
		stale, valid = append(stale, begin(lost, row("k", "stale"))), append(valid, begin(held, row(fmt.Sprint(i), "v")))
	}
	for i := range stale {
		if err := <-stale[i]; !errors.Is(err, ErrStale) {
			t.Errorf("commit of the lost shard: got %v, want ErrStale", err)
		}
		must(t, <-valid[i])
		expectRow(t, held, fmt.Sprint(i), "v")
		expectRow(t, next, fmt.Sprint(i), absent)
	}
	expectRow(t, b.rows(0, 0, 3), "k", "first")
}

// A scan never sees a part of a commit.
func rowsAtomic(t *testing.T, b backend) {
	r := b.rows(0, 0, 1)
	must(t, <-begin(r, row("a", "0"), row("m0", "0"), row("z", "0")))
	done := make(chan struct{})
	defer func() { <-done }()
	go func() {
		defer close(done)
		for i := range 50 {
			v := fmt.Sprint(i + 1)
			if err := <-begin(r, row("a", v), removal(fmt.Sprint("m", i)), row("m"+v, v), row("z", v)); err != nil {
				t.Error(err)
			}
		}
	}()
	for range 100 {
		list, err := r.Scan(t.Context(), stateKey(""), 10)
		must(t, err)
		if len(list) != 3 || !bytes.Equal(list[0].Value, list[1].Value) || !bytes.Equal(list[0].Value, list[2].Value) {
			t.Fatalf("a scan returned %v", list)
		}
	}
}

// Scan returns one family of one shard in the order of the keys, with any page size and from any key.
func rowsScan(t *testing.T, b backend) {
	var want []Row
	for _, at := range []int64{math.MinInt64, -1, 0, 256, math.MaxInt64} {
		for _, k := range [][2]string{{"", ""}, {"a", ""}, {"a", "\x00"}, {"a", "z"}, {"a\x00", ""}, {"ab", ""}, {"\xff", ""}} {
			want = append(want, Row{Key: Key{"m", at, k[0], k[1]}, Value: fmt.Append(nil, len(want))})
		}
	}
	want[3].Value = nil
	r := b.rows(0, 0, 1)
	writes := slices.Clone(want)
	slices.Reverse(writes)
	for _, family := range []string{"l", "m\x00", "ma", "n"} {
		writes = append(writes, Row{Key: Key{Family: family, At: math.MinInt64}})
	}
	must(t, <-begin(r, writes...))
	must(t, <-begin(b.rows(0, 1, 1), Row{Key: Key{Family: "m", Name: "of another shard"}}))
	check := func(from Key, limit int, want []Row) {
		t.Helper()
		got, err := scanAll(t.Context(), r, from, limit)
		must(t, err)
		if !slices.EqualFunc(got, want, func(a, b Row) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) }) {
			t.Fatalf("scan from %+v in pages of %d: got %d rows, want %d, or they differ", from, limit, len(got), len(want))
		}
	}
	for _, limit := range []int{1, 4, len(want), 1000} {
		check(want[0].Key, limit, want)
	}
	check(want[9].Key, 5, want[9:])
	check(Key{Family: "m", At: 1}, 5, want[21:])
	check(Key{Family: "k"}, 5, nil)

	var large []Row // a page may be shorter than its limit
	for i := range 4 {
		large = append(large, Row{Key: Key{Family: "large", At: int64(i)}, Value: bytes.Repeat([]byte{byte(i)}, 600<<10)})
		must(t, <-begin(r, large[i]))
	}
	check(large[0].Key, 100, large)
}

// The shard visits every node, also those that do not lead its group or have no replica of it.
func rowsReadYourWrites(t *testing.T, b backend) {
	last := absent
	for node := range b.nodes {
		r := b.rows(node, 0, uint64(node+1))
		expectRow(t, r, "handed over", last)
		var work sync.WaitGroup
		for w := range 4 {
			work.Go(func() {
				for i := range 6 {
					write := row(fmt.Sprint("k", w), fmt.Sprint(node, "/", i))
					if i%3 == 2 {
						write = removal(write.Key.Name)
					}
					err := <-begin(r, write)
					value, ok, getErr := r.Get(t.Context(), write.Key)
					list, scanErr := r.Scan(t.Context(), write.Key, 1)
					listed := len(list) == 1 && list[0].Key == write.Key
					if err := errors.Join(err, getErr, scanErr); err != nil || ok == write.Delete || listed != ok ||
						!bytes.Equal(value, write.Value) || listed && !bytes.Equal(list[0].Value, value) {
						t.Errorf("node %d wrote %+v; Get: %q, %v; Scan: %v; error: %v", node, write, value, ok, list, err)
					}
				}
			})
		}
		work.Wait()
		last = fmt.Sprint("node ", node)
		must(t, <-begin(r, row("handed over", last)))
	}
}

func rowsTooLargeFailsAlone(t *testing.T, b backend) {
	r, neighbor := b.rows(0, 0, 1), b.rows(0, 1, 1)
	huge := Row{Key: stateKey("huge"), Value: make([]byte, b.tooLarge)}
	before := []<-chan error{begin(r, row("a", "v")), begin(neighbor, row("a", "v"))}
	failed := begin(r, row("part", "v"), huge)
	for _, result := range append(before, begin(r, row("b", "v")), begin(neighbor, row("b", "v"))) {
		must(t, <-result)
	}
	if err := <-failed; err == nil || errors.Is(err, ErrStale) {
		t.Errorf("a commit of %d bytes returned %v", b.tooLarge, err)
	}
	for name, want := range map[string]string{"a": "v", "b": "v", "part": absent, "huge": absent} {
		expectRow(t, r, name, want)
	}
}

// Concurrent commits share transactions, also across shards, and reads need none.
func rowsTransactions(t *testing.T, b backend) {
	const n = 200
	shards := []Rows{b.rows(0, 0, 1), b.rows(0, 1, 1)}
	for _, r := range shards {
		expectRow(t, r, "0", absent)
	}
	before := b.transactions()
	results := make(chan error, n)
	// The commits are queued from a callback, which keeps them together however the goroutines are scheduled.
	shards[0].Commit([]Row{row("first", "v")}, func(error) {
		for i := range n {
			shards[i%2].Commit([]Row{row(fmt.Sprint(i), "v")}, func(err error) { results <- err })
		}
	})
	for range n {
		must(t, <-results)
	}
	written := b.transactions()
	if got := written - before; got == 0 || got > n/10 {
		t.Errorf("%d commits took %d transactions", n, got)
	}
	for i := range n / 2 {
		expectRow(t, shards[i%2], fmt.Sprint(i), "v")
		expectRow(t, shards[i%2], fmt.Sprint(i+1), absent)
		_, err := shards[i%2].Scan(t.Context(), stateKey(""), 1)
		must(t, err)
	}
	if got := b.transactions() - written; got > n/40 {
		t.Errorf("reads took %d write transactions", got)
	}
}

// A commit that failed has taken effect before the next operation or never will, and does so as a whole.
func rowsUnknownOutcome(t *testing.T, b backend) {
	for i := range 2 * b.nodes {
		node, token := i/2, uint64(2*i+1)
		r := b.rows(node, 0, token)
		must(t, <-begin(r, row("a", "before"), row("b", "before")))
		heal := b.cut(node, i%2 == 0)
		if err := <-begin(r, row("a", "unknown"), row("b", "unknown")); err == nil || errors.Is(err, ErrStale) {
			t.Fatalf("a commit without a network returned %v", err)
		}
		heal()
		seen := get(t, r, "a")
		expectRow(t, r, "b", seen)
		must(t, <-begin(r, row("b", "after")))
		next := b.rows((node+1)%b.nodes, 0, token+1)
		expectRow(t, next, "a", seen)
		expectRow(t, next, "b", "after")
	}
}
