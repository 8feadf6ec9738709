// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

func TestDifferentShardsAreRefused(t *testing.T) {
	needs.Time(t)
	for _, saving := range [][]place.Option{{place.Unsaved()}, nil, {place.Saved(newCabinet())}} {
		declare := func(shards int) place.Placed {
			return place.Entities("purse", newPurse, append(saving, place.Shards(shards))...)
		}
		withShop(t, 3, func(s *shop) {
			err := s.Update(2, declare(8))
			if err == nil || !strings.Contains(err.Error(), "Shards(4)") {
				t.Errorf("Start returned %v, want an error that names the cluster's number", err)
			}
			must(t, s.Update(2, declare(4)))
		}, declare(4))
	}
}

func TestUselessOptionsAreLogged(t *testing.T) {
	needs.Time(t)
	log := &logText{}
	placed := place.Bundle(
		place.Entities("fine", newPurse, place.Transactional(), place.Shards(1), place.Idle(time.Minute), place.ExpireAfter(time.Hour)),
		place.Entities("kind", newPurse, place.Unsaved(), place.Shards(1), place.Prefer("n0@sim"), place.ExpireAfter(time.Hour)),
		place.Singleton("single", newPurse, place.Saved(), place.SavedOnMove(), place.Idle(time.Minute), place.Takeover()),
		place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("child", newPurse), place.Spread(route.Node), place.Near("absent"))))
	withShop(t, 3, func(s *shop) {
		want := []string{
			`"option has no effect" name=kind option=Prefer`, `"option has no effect" name=kind option=ExpireAfter`,
			`"options conflict" name=single option=Saved`, `"option has no effect" name=single option=Idle`,
			`"option has no effect" name=single option=Takeover`, `"option has no effect" name=tree/child option=Spread`,
			`"option has no effect" name=tree/child option=Near`,
		}
		for _, line := range want {
			_, attrs, _ := strings.Cut(line, `" `)
			if log.count(attrs+" ") != len(s.names) {
				t.Errorf("not each node has logged %s", line)
			}
		}
		if n := log.count("option has no effect") + log.count("options conflict"); n != len(want)*len(s.names) {
			t.Errorf("%d warnings, want %d:\n%s", n, len(want)*len(s.names), &log.text)
		}
	}, log.option(), placed)
}

// The last node of a rolling update drains although no other node declares all that it runs.
func TestDrainAfterDeclarationsShrink(t *testing.T) {
	needs.Time(t)
	tree := func(count int) *place.Supervisor {
		return place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("child", newPurse), place.Count(count)))
	}
	dropped := place.Entities("dropped", newPurse, place.Transactional(), place.Shards(3))
	withShop(t, 3, func(s *shop) {
		smaller := tree(2)
		s.redeclareOn("n1@sim", smaller)
		s.redeclareOn("n2@sim", smaller)
		pass(10 * time.Second)
		s.must(dropped.Of("ann"), addCents(1))
		began := time.Now()
		if err := s.drain("n0@sim"); err != nil || time.Since(began) > 15*time.Second {
			t.Errorf("Drain returned %v after %v of virtual time", err, time.Since(began))
		}
		for i := range 2 {
			if v, err := banyan.Call(s.ctx("n1@sim"), place.To[*purse](smaller, "child", i), peek); err != nil || v.Node == "n0@sim" {
				t.Errorf("child %d: %+v, %v", i, v, err)
			}
		}
	}, tree(6), dropped, place.Singleton("single", newPurse, place.Unsaved()))
}

func TestMemberWithoutKindDoesNotStopBalancing(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", newPurse, place.Unsaved(), place.Shards(12))
	withShop(t, 3, func(s *shop) {
		s.redeclareOn("n0@sim", purses)
		pass(10 * time.Second)
		s.redeclareOn("n1@sim", purses)
		pass(30 * time.Second)
		shards := map[int]banyan.Atom{}
		for i := 0; len(shards) < 12; i++ {
			shards[purses.ShardOf(fmt.Sprint(i))] = s.must(purses.Of(fmt.Sprint(i)), peek).Node
		}
		count := map[banyan.Atom]int{}
		for _, node := range shards {
			count[node]++
		}
		if count["n0@sim"] != 6 || count["n1@sim"] != 6 {
			t.Errorf("shards by node: %v, want 6 on each that declares the kind", count)
		}
	})
}
