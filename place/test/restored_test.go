// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

// TestRestoredIntoNewDatabase: what was placed goes on in a new database, on nodes of the same names and of others,
// with its state and with tokens higher than all before; and what that saves can be restored again.
func TestRestoredIntoNewDatabase(t *testing.T) {
	needs.Time(t)
	var backup []byte
	var last uint64 // token of all so far
	for round, names := range [][]string{three, three, {"n3@sim", "n4@sim", "n5@sim"}, {"n6@sim"}} {
		carts := place.Entities("cart", newCart, place.Saved(), place.Shards(4))
		tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("till", newTill), place.Count(2), place.Saved()))
		launch{names: names, at: bubbleStart.Add(time.Duration(round) * time.Hour), backup: backup}.run(t, func(s *shop) {
			from := names[0]
			ctx := s.ctx(from)
			highest := last
			for turn := 1; turn <= 2; turn++ { // each is loaded and saved, and then saved again
				want := 2*round + turn
				r, err := banyan.Call(ctx, drawer, pay{1, want}, banyan.Timeout(10*time.Second))
				if err != nil || r.Money != want || r.Token <= last {
					t.Errorf("round %d: the singleton has %+v, %v; want %d, and a token above %d", round, r, err, want, last)
				}
				highest = max(highest, r.Token)
				r, err = banyan.Call(ctx, place.To[*till](tree, "till", 0), pay{1, want}, banyan.Timeout(10*time.Second))
				if err != nil || r.Money != want {
					t.Errorf("round %d: the child has %+v, %v; want %d", round, r, err, want)
				}
				if f := s.add(from, carts, "a", 1); f.Items != want {
					t.Errorf("round %d: the entity has %+v, want %d", round, f, want)
				}
			}
			if round == 0 {
				if err := tree.Stop(ctx, "till/1"); err != nil {
					t.Error(err)
				}
				if _, err := banyan.Call(ctx, carts.Of("reminded"), addLater{7, time.Minute}); err != nil {
					t.Error(err)
				}
			} else if f := s.add(from, carts, "reminded", 0); f.Items != 7 {
				t.Errorf("round %d: what was due meanwhile has made %+v", round, f)
			}
			if e, err := tree.Explain(ctx, "till/1"); err != nil || e.Node != "" {
				t.Errorf("round %d: what was stopped on purpose: %+v, %v", round, e, err)
			}
			var file bytes.Buffer
			if err := s.node(from).DB.Backup(ctx, &file); err != nil {
				t.Fatal(err)
			}
			backup, last = file.Bytes(), highest
		}, drawer, carts, tree)
		if t.Failed() {
			return
		}
	}
}
