// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

func TestRestoreWithClockBehindTheBackup(t *testing.T) {
	const node = "alone@sim"
	var backup []byte
	var last uint64
	for round, clock := range []time.Duration{48 * time.Hour, 24 * time.Hour, 0} {
		synctest.Test(t, func(t *testing.T) {
			pass(clock)
			carts := place.Entities("cart", newCart, place.Saved(), place.Shards(4))
			s := restored(t, []string{node}, backup, drawer, carts)
			ctx, want := s.sim.Node(node).Context(t.Context()), round+1
			r, err := banyan.Call(ctx, drawer, pay{1, want})
			if err != nil || r.Money != want || r.Token <= last {
				t.Fatalf("round %d: the singleton has %+v, %v; want %d, and a token above %d", round, r, err, want, last)
			}
			if f := s.add(node, carts, "a", 1); f.Items != want {
				t.Fatalf("round %d: the entity has %+v, want %d", round, f, want)
			}
			var file bytes.Buffer
			if err := s.dbs[node].Backup(ctx, &file); err != nil {
				t.Fatal(err)
			}
			backup, last = file.Bytes(), r.Token
		})
	}
}
