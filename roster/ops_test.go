// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

func backendWith(keys int) (backend, map[string]ops.KeyStatus) {
	random, running := rand.New(rand.NewPCG(1, 1)), banyan.PID{Node: "a@h", ID: 1}
	examples := []struct {
		at   location
		want ops.KeyStatus
	}{
		{location{owner: "a@h", failure: "on a@h: no"}, ops.KeyFailing},
		{location{owner: "a@h", pid: running, unstable: true}, ops.KeyFailing},
		{location{owner: "a@h"}, ops.KeyWaiting},
		{location{owner: "b@h", pid: running}, ops.KeyMoving},
		{location{owner: "a@h", pid: running}, ops.KeyRunning},
	}
	d, want := &directory{agent: running, keys: map[string]location{}}, map[string]ops.KeyStatus{}
	for i := range keys {
		key, example := fmt.Sprint("key", i), examples[random.IntN(len(examples))]
		d.keys[key], want[key] = example.at, example.want
	}
	b := backend{&directories{}}
	b.all.byName.Store("r", d)
	return b, want
}

func TestPagesHaveEachKeyOnce(t *testing.T) {
	for _, limit := range []int{1, 7, 250, 500, 501} {
		b, want := backendWith(500)
		var all []ops.RosterKey
		for q := (ops.KeyQuery{Roster: "r", Limit: limit}); ; {
			page := b.Keys(q)
			all = append(all, page.Rows...)
			if len(page.Rows) > limit || page.Matches != len(want) {
				t.Fatalf("limit %d: a page has %d of %d keys", limit, len(page.Rows), page.Matches)
			}
			if !page.More {
				break
			}
			q.AfterStatus, q.After = all[len(all)-1].Status, all[len(all)-1].Key
		}
		if len(all) != len(want) || !slices.IsSortedFunc(all, compareKeys) || all[0].Status != ops.KeyFailing {
			t.Errorf("limit %d: the pages have %d keys, beginning with %+v", limit, len(all), all[0])
		}
		for _, row := range all {
			if row.Status != want[row.Key] || (row.Target == "b@h") != (row.Status == ops.KeyMoving) {
				t.Fatalf("limit %d: got %+v, want %q", limit, row, want[row.Key])
			}
			delete(want, row.Key)
		}
	}
}

func BenchmarkPageOf100000Keys(b *testing.B) {
	rosters, _ := backendWith(100_000)
	for b.Loop() {
		rosters.Rosters()
		rosters.Keys(ops.KeyQuery{Roster: "r", Search: "KEY", Limit: 100})
	}
}
