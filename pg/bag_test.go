// SPDX-License-Identifier: Apache-2.0

package pg

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/banyan-go/banyan"
)

func TestBagModel(t *testing.T) {
	for _, values := range []int{1, 5, 200} {
		r := rand.New(rand.NewPCG(1, uint64(values)))
		var b bag[int]
		var want []int
		for step := range 3000 {
			v := r.IntN(values)
			adds := []int{8, 1}[step/250%2] // grow and shrink, so that the index comes and goes
			if r.IntN(10) < adds {
				b.add(v)
				want = append(want, v)
				slices.Sort(want)
			} else {
				if len(want) > 0 && step%8 != 0 {
					v = want[r.IntN(len(want))]
				}
				i := slices.Index(want, v)
				if got := b.remove(v); got != (i >= 0) {
					t.Fatalf("step %d: remove(%d) = %v in %v", step, v, got, want)
				}
				if i >= 0 {
					want = slices.Delete(want, i, i+1)
				}
			}
			if got := slices.Sorted(slices.Values(b.items)); !slices.Equal(got, want) {
				t.Fatalf("step %d: got %v, want %v", step, got, want)
			}
		}
	}
}

// removalSteps calls remove for 0 to n-1. It counts one step if the bag's index was reused, and otherwise all items.
func removalSteps[T comparable](n int, get func() bag[T], remove func(int)) (steps int) {
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(n) {
		before := get()
		remove(i)
		steps++
		if before.index == nil || before.index != get().index {
			steps += len(before.items)
		}
	}
	return steps
}

func TestLeaveGrowth(t *testing.T) {
	pid := func(i int) banyan.PID { return banyan.PID{Node: "a@h", ID: uint32(i)} }
	peer := banyan.PID{Node: "b@h"}
	group := func(i int) key {
		k, err := keyOf(strconv.Itoa(i))
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	all := group(0)
	measure := func(n int) map[string]int {
		c := newCore(pid(9*n), Config{}.withDefaults().limits())
		join := func(k key, i int) {
			if err := c.join(k, []banyan.PID{pid(i)}); err != nil {
				t.Fatal(err)
			}
		}
		leave := func(k key, i int) { c.leave(k, []banyan.PID{pid(i)}) }
		for i := range n {
			join(all, i)
			join(all, n+i)
			join(group(i+1), 2*n)
			c.members.addRemote(all, peer, []banyan.PID{pid(i)})
		}
		e := c.members[all]
		local := func() bag[banyan.PID] { return e.local }
		remote := func() bag[banyan.PID] { return e.remote[peer] }
		groups := func() bag[key] { return c.joined[pid(2*n)] }
		steps := map[string]int{}
		steps["leave"] = removalSteps(n, local, func(i int) { leave(all, i) })
		steps["exit"] = removalSteps(n, local, func(i int) { c.down(pid(n + i)) })
		steps["remote miss"] = removalSteps(n, remote, func(int) { c.members.dropRemote(all, peer, pid(n)) })
		steps["remote"] = removalSteps(n, remote, func(i int) { c.members.dropRemote(all, peer, pid(i)) })
		steps["groups miss"] = removalSteps(n, groups, func(int) { leave(all, 2*n) })
		steps["groups"] = removalSteps(n, groups, func(i int) { leave(group(i+1), 2*n) })
		if len(c.members) > 0 || len(c.joined) > 0 {
			t.Errorf("%d groups and %d processes are left", len(c.members), len(c.joined))
		}
		return steps
	}
	small := measure(200)
	for name, large := range measure(2000) {
		if large > 12*small[name] {
			t.Errorf("%s: %d steps at N, %d at 10 N", name, small[name], large)
		}
	}
}
