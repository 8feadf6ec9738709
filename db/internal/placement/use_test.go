// SPDX-License-Identifier: Apache-2.0

package placement

import (
	"math/rand/v2"
	"testing"
)

// TestUse: a group is led where it is used most, and where it is spread to when nobody stands out, or has used it
// for long.
func TestUse(t *testing.T) {
	voters := []uint64{1, 2, 3}
	const group = 3
	spread := Preferred(group, voters)
	user := spread%3 + 1
	var u Use
	look := func(times int, uses map[uint64]int) {
		for range times {
			u.Look(spread, uses)
		}
	}
	check := func(what string, want uint64) {
		t.Helper()
		if got := u.Preferred(group, voters); got != want {
			t.Errorf("%s: node %d should lead, want %d", what, got, want)
		}
	}
	check("new", spread)
	look(20, map[uint64]int{user: 5})
	check("it is used seldom", spread)
	look(10, map[uint64]int{user: 40, spread: 10})
	check("one node uses it most", user)
	look(calm/2, nil)
	check("that node pauses", user)
	look(calm, nil)
	check("nobody uses it any more", spread)
	look(10, map[uint64]int{user: 40})
	look(10, map[uint64]int{user: 40, spread: 40})
	check("two nodes use it", spread)
	look(20, map[uint64]int{7: 40})
	check("a node without a vote uses it", spread)
}

// TestUseToAndFro: a group does not go to and fro between its leaders, however two nodes share it. Each new leader
// begins to count anew.
func TestUseToAndFro(t *testing.T) {
	voters := []uint64{1, 2, 3}
	const group, settled = 3, 25
	spread := Preferred(group, voters)
	user := spread%3 + 1
	rng := rand.New(rand.NewPCG(1, 2))
	for what, uses := range map[string]func(look int) map[uint64]int{
		"both use it as much": func(int) map[uint64]int {
			return map[uint64]int{user: 10 + rng.IntN(20), spread: 10 + rng.IntN(20)}
		},
		"one uses it three times as much": func(int) map[uint64]int {
			return map[uint64]int{user: 20 + rng.IntN(21), spread: 5 + rng.IntN(11)}
		},
		"one uses it now and then": func(look int) map[uint64]int {
			if look%50 < 6 {
				return map[uint64]int{user: 20}
			}
			return nil
		},
	} {
		leader := spread
		moves := 0
		u := Use{}
		since := 0
		for look := range 3000 { // ten minutes
			u.Look(leader, uses(look))
			if to := u.Preferred(group, voters); to != leader && look-since >= settled {
				leader, since, u = to, look, Use{}
				moves++
			}
		}
		if moves > 2 {
			t.Errorf("%s: it was handed over %d times", what, moves)
		}
	}
}
