// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

type jobChange = struct {
	Key     string
	Value   job
	Deleted bool
}

// jobTable stands for a table of package db.
type jobTable struct {
	mu      sync.Mutex
	rows    map[string]job
	fetched int // rows
	down    bool
}

func (t *jobTable) change(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f()
}

// laggingTable is a jobTable whose Follow polls, and reports each state only after a lag.
type laggingTable struct {
	*jobTable
	lag time.Duration
}

func (t laggingTable) Follow(ctx context.Context, fn func([]jobChange) error) error {
	var reported map[string]job
	for ctx.Err() == nil {
		var now map[string]job
		t.change(func() { now = maps.Clone(t.rows) })
		var changes []jobChange
		for key, j := range now {
			if old, had := reported[key]; !had || old.Version != j.Version {
				changes = append(changes, jobChange{Key: key, Value: j})
			}
		}
		for key := range reported {
			if _, has := now[key]; !has {
				changes = append(changes, jobChange{Key: key, Deleted: true})
			}
		}
		pass(t.lag)
		if reported == nil || len(changes) > 0 {
			_ = fn(changes) // that of a roster never fails
		}
		reported = now
	}
	return ctx.Err()
}

func (t *jobTable) Fetch(_ context.Context, keys []string) (changes []jobChange, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.down {
		return nil, errors.New("no quorum")
	}
	t.fetched += len(keys)
	for _, key := range keys {
		j, has := t.rows[key]
		changes = append(changes, jobChange{key, j, !has})
	}
	return changes, nil
}

func TestFollowWithLaggingNodes(t *testing.T) {
	simulate(t, 1, []string{"a@sim", "b@sim", "c@sim"}, func(w *world) {
		w.fill(2) // not in the table
		table := &jobTable{rows: map[string]job{}}
		for i := range 100 {
			table.rows[fmt.Sprint("old", i)] = job{}
		}
		ctx, cancel := context.WithCancel(w.t.Context())
		var followers sync.WaitGroup
		defer followers.Wait()
		defer cancel()
		for i, name := range w.names() {
			lag := []time.Duration{10 * time.Millisecond, 300 * time.Millisecond, 2 * time.Second}[i]
			followers.Go(func() {
				expectIs(w.t, w.jobs.Follow(w.nodes[name].node.Context(ctx), laggingTable{table, lag}), context.Canceled)
			})
		}
		expectEqual := func(after time.Duration) {
			w.t.Helper()
			pass(after)
			entries, err := w.jobs.List(w.on("a@sim"))
			w.check(err)
			got := map[string]job{}
			for _, e := range entries {
				got[e.Key] = e.Args
			}
			table.change(func() {
				if !maps.EqualFunc(got, table.rows, func(a, b job) bool { return a.Version == b.Version }) {
					w.t.Errorf("the roster has %v, and the table %v", got, table.rows)
				}
			})
		}
		expectEqual(10 * time.Second)

		var versions []int
		w.setConstructor(func(_ *banyan.Self, key string) error {
			table.change(func() { versions = append(versions, table.rows[key].Version) })
			return nil
		})
		table.change(func() { table.fetched = 0 })
		for version := 1; version <= 5; version++ {
			table.change(func() { table.rows["hot"] = job{Version: version} })
			expectEqual(time.Second) // no node that lags puts an older version back
		}
		table.change(func() { delete(table.rows, "hot") })
		expectEqual(10 * time.Second)
		table.change(func() {
			if !slices.Equal(versions, []int{1, 2, 3, 4, 5}) || table.fetched > 100 {
				w.t.Errorf("started versions %v, and fetched %d rows", versions, table.fetched)
			}
		})

		table.change(func() { table.down, table.rows["late"] = true, job{} })
		pass(5 * time.Second)
		table.change(func() { table.down = false })
		expectEqual(15 * time.Second)

		w.check(w.jobs.Remove(w.on("b@sim"), "old7")) // like the outdated edit of a node that has died
		expectEqual(70 * time.Second)

		table.change(func() { table.rows[""], table.rows["valid"] = job{}, job{} })
		pass(5 * time.Second)
		table.change(func() { delete(table.rows, "") })
		expectEqual(0)
		if logs := strings.Join(w.warnings(), "\n"); !strings.Contains(logs, "roster skips an invalid row") {
			w.t.Errorf("the invalid row is not in the log: %s", logs)
		}
	})
}

// A table over the limit fills the roster, and holds up neither removals nor replacements.
func TestFollowTableOverTheLimit(t *testing.T) {
	simulate(t, 1, []string{"a@sim"}, func(w *world) {
		const rows = 1100
		large := map[string]string{"a": strings.Repeat("x", 63<<10)}
		key := func(i int) string { return fmt.Sprintf("%04d", i) }
		table := &jobTable{rows: map[string]job{}}
		for i := range rows {
			table.rows[key(i)] = job{Version: 1, Tags: large}
		}
		ctx, cancel := context.WithCancel(w.t.Context())
		var follower sync.WaitGroup
		defer follower.Wait()
		defer cancel()
		follower.Go(func() {
			expectIs(w.t, w.jobs.Follow(w.nodes["a@sim"].node.Context(ctx), laggingTable{table, time.Second}), context.Canceled)
		})
		versions := func() map[string]int {
			pass(5 * time.Second)
			entries, err := w.jobs.List(w.on("a@sim"))
			w.check(err)
			got := map[string]int{}
			for _, e := range entries {
				got[e.Key] = e.Args.Version
			}
			return got
		}
		full := len(versions())
		if full < 1035 || full >= rows {
			w.t.Fatalf("a cold start has added %d keys", full)
		}
		table.change(func() {
			delete(table.rows, key(0))
			table.rows[key(1)] = job{Version: 2, Tags: large}
		})
		if got := versions(); len(got) != full || got[key(0)] != 0 || got[key(1)] != 2 || got[key(full)] != 1 {
			w.t.Errorf("%d keys, want %d; removed %d, replaced %d, added %d", len(got), full, got[key(0)], got[key(1)], got[key(full)])
		}
		if logs := strings.Join(w.warnings(), "\n"); !strings.Contains(logs, "roster is full") {
			w.t.Errorf("the excess is not in the log: %s", logs)
		}
	})
}
