// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"reflect"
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

func TestUselessOptionsAreRefused(t *testing.T) {
	kind := func(opts ...place.Option) place.Placed { return place.Entities("kind", newPurse, opts...) }
	single := func(opts ...place.Option) place.Placed { return place.Singleton("single", newPurse, opts...) }
	child := func(opts ...place.Option) place.Placed {
		return place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("child", newPurse), opts...))
	}
	job := func(opts ...place.JobOption) place.Placed {
		return place.Jobs("useless", func(context.Context, int) error { return nil }, opts...)
	}
	for want, declare := range map[string]func(){
		`"useless": option Limit has no effect`: func() { job(place.Limit(0)) },
		`"useless": option Role is given twice`: func() { job(place.Role("a"), place.Role("b")) },
		`"useless": option OnFailure has no effect`: func() {
			place.Cron("useless", "0 2 * * *", func(context.Context, time.Time) error { return nil },
				place.OnFailure(func(time.Time, error) scripted { return peek }))
		},
	} {
		func() {
			defer func() { expectError(t, fmt.Errorf("%v", recover()), want) }()
			declare()
		}()
	}
	withShop(t, 1, func(s *shop) {
		for want, placed := range map[string]place.Placed{
			`"kind": option Prefer has no effect`:       kind(place.Prefer("n0@sim")),
			`"kind": option ExpireAfter has no effect`:  kind(place.Unsaved(), place.ExpireAfter(time.Hour)),
			`"kind": option Idle has no effect`:         kind(place.Idle(0)),
			`"kind": option MaxAttempts has no effect`:  kind(place.SavedOnMove(), place.MaxAttempts(3)),
			`"kind": option Apart needs`:                kind(place.Apart(route.Node)),
			`"kind": option Shards is given twice`:      kind(place.Shards(1), place.Shards(2)),
			`"kind": option Saved is given twice`:       kind(place.Saved(newCabinet()), place.Saved(newCabinet())),
			`"single": options Saved and Unsaved`:       single(place.Saved(), place.Unsaved()),
			`"single": option Idle has no effect`:       single(place.Idle(time.Minute)),
			`"single": option ExpireAfter has no`:       single(place.ExpireAfter(time.Second)),
			`"single": option Takeover has no effect`:   single(place.Takeover()),
			`"tree/child": option Spread has no effect`: child(place.Spread(route.Node)),
			`the tree has no child "absent"`:            place.Bundle(child(place.Near("absent"))),
		} {
			expectError(t, s.Update(0, placed), want)
		}
		// An option may repeat its value, and one that has a default replaces that.
		must(t, s.Update(0,
			kind(place.Transactional(), place.Transactional(), place.Shards(1), place.Shards(1), place.Apart(route.Node),
				place.StartTimeout(0), place.ExpireAfter(time.Hour), place.MaxAttempts(3)),
			single(place.Unsaved()), child(place.Unsaved()), job(place.MaxAttempts(3), place.Limit(1))))
	})
}

func TestOptionsOfProcessesAndJobsHaveDifferentTypes(t *testing.T) {
	forProcess, forJob := reflect.TypeFor[place.Option](), reflect.TypeFor[place.JobOption]()
	for _, o := range []reflect.Type{forProcess, reflect.TypeFor[*place.KeyLog[int]](), reflect.TypeFor[*place.KeyIndex[int]]()} {
		if o.AssignableTo(forJob) {
			t.Errorf("Jobs accepts a %v", o)
		}
	}
	if forJob.AssignableTo(forProcess) {
		t.Errorf("Entities accepts a %v", forJob)
	}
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
