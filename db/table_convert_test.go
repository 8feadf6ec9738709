// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestConvertOnAllNodes: all nodes start at about the same time, and each converts the table. No row is lost, and
// each of them succeeds.
func TestConvertOnAllNodes(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		d := p.dbs[p.names[0]]
		p.sim.Delay(p.names[0], p.names[1], time.Millisecond, 2*time.Millisecond)
		p.sim.Delay(p.names[0], p.names[2], 3*time.Millisecond, 5*time.Millisecond)
		const rounds = 12
		for round := range rounds {
			name := fmt.Sprint("bills ", round)
			old := table[int, int](t, d, name)
			update(t, d, func(tx *Tx) error { return errors.Join(old.Put(tx, 1, 1), old.Put(tx, 2, 2)) })
			var nodes sync.WaitGroup
			for i, node := range p.names {
				nodes.Go(func() {
					pause(t.Context(), time.Duration(i*round)*3*time.Millisecond)
					err := Convert(t.Context(), p.dbs[node], name, func(r Row[int, int]) Row[int, string] {
						return Row[int, string]{r.Key, fmt.Sprint(r.Value, "c")}
					})
					if err != nil {
						t.Errorf("%s: %v", node, err)
					}
				})
			}
			nodes.Wait()
			want(t, rows(t, d, table[int, string](t, d, name), Range[int]{}, false), "[1=1c 2=2c]")
		}
		if list, err := d.Tables(t.Context()); err != nil || len(list) != rounds {
			t.Errorf("%d tables are left, %v", len(list), err)
		}
	})
}
