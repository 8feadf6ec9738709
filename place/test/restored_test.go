// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

// restored starts nodes with a new database, restores a backup into it if there is one, and then has places.
func restored(t *testing.T, names []string, backup []byte, placed ...place.Placed) *shop {
	s := &shop{t: t, members: map[string]*cluster.Cluster{}, dbs: map[string]*db.DB{}, placers: map[string]*place.Placer{}}
	s.sim = banyantest.Cluster(t, banyantest.Nodes(names...))
	var expect []banyan.Atom
	for _, name := range names {
		expect = append(expect, banyan.Atom(name))
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	each := func(f func(name string) error) {
		var work sync.WaitGroup
		for _, name := range names {
			work.Go(func() {
				if err := f(name); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		work.Wait()
		if t.Failed() {
			t.FailNow()
		}
	}
	addr := func(name string) string { return net.JoinHostPort(s.sim.Host(name).IP().String(), "7946") }
	each(func(name string) error {
		c, err := cluster.Start(ctx, s.sim.Node(name), cluster.Config{Secret: "secret", Listen: addr(name), Network: s.sim.Host(name),
			Discovery: []cluster.Discovery{discover.Static(addr(names[0]))}})
		if err != nil {
			return err
		}
		d, err := db.Start(ctx, s.sim.Node(name), db.Options{Expect: expect})
		s.mu.Lock()
		defer s.mu.Unlock()
		s.members[name], s.dbs[name] = c, d
		return err
	})
	if backup != nil {
		if err := s.dbs[names[0]].Restore(ctx, bytes.NewReader(backup)); err != nil {
			t.Fatal(err)
		}
	}
	each(func(name string) error {
		p, err := place.Start(ctx, s.members[name], s.dbs[name], placed...)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.placers[name] = p
		return err
	})
	t.Cleanup(func() {
		for _, name := range names {
			s.close(name)
		}
	})
	pass(5 * time.Second)
	return s
}

// TestRestoredIntoNewDatabase: what was placed goes on in a new database, on nodes of the same names and of others,
// with its state and with tokens higher than all before; and what that saves can be restored again.
func TestRestoredIntoNewDatabase(t *testing.T) {
	needs.Time(t)
	var backup []byte
	var last uint64 // token of all so far
	for round, names := range [][]string{three, three, {"new1@sim", "new2@sim", "new3@sim"}, {"alone@sim"}} {
		synctest.Test(t, func(t *testing.T) {
			pass(time.Duration(round) * time.Hour) // each bubble begins at the same time
			carts := place.Entities("cart", newCart, place.Saved(), place.Shards(4))
			tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("till", newTill), place.Count(2), place.Saved()))
			s := restored(t, names, backup, drawer, carts, tree)
			from := names[0]
			ctx := s.sim.Node(from).Context(t.Context())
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
			if err := s.dbs[from].Backup(ctx, &file); err != nil {
				t.Fatal(err)
			}
			backup, last = file.Bytes(), highest
		})
		if t.Failed() {
			return
		}
	}
}
