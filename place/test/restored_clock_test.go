// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

func TestRestoreWithClockBehindTheBackup(t *testing.T) {
	const node = "n0@sim"
	var backup []byte
	var last uint64
	for round, clock := range []time.Duration{48 * time.Hour, 24 * time.Hour, 0} {
		carts := place.Entities("cart", newCart, place.Saved(), place.Shards(4))
		launch{names: []string{node}, at: bubbleStart.Add(clock), backup: backup}.run(t, func(s *shop) {
			ctx, want := s.ctx(node), round+1
			r, err := banyan.Call(ctx, drawer, pay{1, want})
			if err != nil || r.Money != want || r.Token <= last {
				t.Fatalf("round %d: the singleton has %+v, %v; want %d, and a token above %d", round, r, err, want, last)
			}
			if f := s.add(node, carts, "a", 1); f.Items != want {
				t.Fatalf("round %d: the entity has %+v, want %d", round, f, want)
			}
			var file bytes.Buffer
			if err := s.node(node).DB.Backup(ctx, &file); err != nil {
				t.Fatal(err)
			}
			backup, last = file.Bytes(), r.Token
		}, drawer, carts)
	}
}
