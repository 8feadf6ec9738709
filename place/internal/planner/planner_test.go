// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
)

func nodes(n int) []Member {
	list := make([]Member, n)
	for i := range list {
		list[i] = Member{Name: banyan.Atom(fmt.Sprintf("n%d", i)), Zone: string(rune('a' + i%3)), Usable: true}
	}
	return list
}

func copies(group string, n int, p Process) []Process {
	list := make([]Process, n)
	for i := range list {
		list[i] = p
		list[i].Name, list[i].Group = fmt.Sprintf("%s/%d", group, i), group
	}
	return list
}

func count(places []banyan.Atom) map[banyan.Atom]int {
	n := map[banyan.Atom]int{}
	for _, p := range places {
		n[p]++
	}
	return n
}

// TestSpread: copies are spread evenly, and what a lost node had goes to all others. A join moves none.
func TestSpread(t *testing.T) {
	members, list := nodes(4), copies("reader", 12, Process{Spread: Node})
	places := Plan(members, list)
	for node, n := range count(places) {
		if n != 3 {
			t.Errorf("%s has %d", node, n)
		}
	}
	for i := range list {
		list[i].On = places[i]
	}
	if again := Plan(append(members, Member{Name: "new", Usable: true}), list); !slices.Equal(again, places) {
		t.Errorf("a node joins: %v becomes %v", places, again)
	}
	after := Plan(members[1:], list)
	for i := range after {
		if places[i] != "n0" && after[i] != places[i] {
			t.Errorf("%s moves from %s to %s", list[i].Name, places[i], after[i])
		}
	}
	for node, n := range count(after) {
		if n != 4 {
			t.Errorf("n0 is lost: %s has %d", node, n)
		}
	}
}

// TestWishes: each wish decides where the process goes, and Explain names it.
func TestWishes(t *testing.T) {
	other := Process{Name: "other", On: "n1"}
	for _, c := range []struct {
		what    string
		p       Process
		members func([]Member)
		want    banyan.Atom
		why     string // of n2
	}{
		{"role", Process{Roles: []string{"io"}}, func(m []Member) { m[1].Roles = []string{"cpu", "io"} }, "n1", `role "io"`},
		{"zone", Process{Zones: []string{"b"}}, nil, "n1", `its zone is "c", not b`},
		{"full", Process{Size: 5}, func(m []Member) { m[0].Capacity, m[2].Capacity = 4, 4 }, "n1", "0 of 4"},
		{"apart", Process{Group: "other", Apart: Node, Prefer: [][]banyan.Atom{{"n1"}, {"n0"}}}, nil, "n0", "n0 is preferred"},
		{"prefer", Process{Prefer: [][]banyan.Atom{{"n9", "n1"}}}, nil, "n1", "n1 is preferred to n2"},
		{"failed", Process{Prefer: [][]banyan.Atom{{"n2"}, {"n1"}}, Avoid: []banyan.Atom{"n2"}}, nil, "n1", "failed on n2"},
		{"near", Process{Near: []string{"other"}}, nil, "n1", "nearer to other"},
		{"spread", Process{Group: "other", Spread: Node, Prefer: [][]banyan.Atom{{"n0", "n1"}}}, nil, "n0", "preferred"},
		{"load", Process{}, func(m []Member) { m[0].Load, m[2].Load = 3, 4 }, "n1", "less to do"},
		{"weight", Process{}, func(m []Member) { m[1].Weight = 4 }, "n1", "less to do"},
		{"drains", Process{On: "n2"}, func(m []Member) { m[2].Draining, m[0].Usable = true, false }, "n1", "it is draining"},
		{"stays", Process{On: "n2"}, func(m []Member) { m[2].Load, m[2].Usable = 100, false }, "n2", "it runs here"},
		{"stays though another is preferred", Process{On: "n2", Prefer: [][]banyan.Atom{{"n1"}}}, nil, "n2", "stays"},
		{"takeover", Process{On: "n2", Takeover: true, Prefer: [][]banyan.Atom{{"n1"}}}, nil, "n1", "it runs here"},
		{"takeover among equals", Process{On: "n2", Takeover: true, Prefer: [][]banyan.Atom{{"n2", "n1"}}}, nil, "n2", "stays"},
		{"nowhere", Process{Roles: []string{"gpu"}}, nil, "", `role "gpu"`},
	} {
		members := nodes(3)
		if c.members != nil {
			c.members(members)
		}
		c.p.Name = "this"
		list := []Process{c.p, other}
		if got := Plan(members, list)[0]; got != c.want {
			t.Errorf("%s: on %q, want %q", c.what, got, c.want)
		}
		rows := Explain(members, list, "this")
		i := slices.IndexFunc(rows, func(r Row) bool { return r.Node == "n2" })
		if len(rows) != 3 || !strings.Contains(rows[i].Why, c.why) {
			t.Errorf("%s: want %q of n2 in %+v", c.what, c.why, rows)
		}
		if first := rows[0]; c.p.On == "" && c.want != "" && (first.Node != c.want || !first.Fits) {
			t.Errorf("%s: Plan says %s, Explain %+v", c.what, c.want, first)
		}
	}
}

// TestNearness: who is near to others comes after them, in whatever order they are written; a circle is no trouble.
func TestNearness(t *testing.T) {
	list := append([]Process{{Name: "a", Near: []string{"reader"}}, {Name: "b", Near: []string{"a"}},
		{Name: "x", Near: []string{"y"}}, {Name: "y", Near: []string{"x", "nobody"}}}, Process{Name: "z", Group: "reader"})
	places := Plan(nodes(20), list)
	if places[0] != places[4] || places[1] != places[4] || places[2] != places[3] {
		t.Errorf("%v", places)
	}
}

// TestSamePlan: the order in which members and processes are given changes nothing, and what is hard is kept.
func TestSamePlan(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		members := nodes(1 + random.IntN(9))
		for i := range members {
			members[i].Capacity, members[i].Usable = random.IntN(8), random.IntN(5) > 0
			members[i].Load, members[i].Draining = random.Float64(), random.IntN(5) == 0
		}
		var list []Process
		for g := range 1 + random.IntN(5) {
			p := Process{Apart: Domain(random.IntN(3)), Spread: Domain(random.IntN(3)), First: random.IntN(2),
				Near: []string{fmt.Sprint("g", random.IntN(6))}}
			for _, p := range copies(fmt.Sprint("g", g), random.IntN(6), p) {
				if random.IntN(2) == 0 {
					p.On = members[random.IntN(len(members))].Name
				}
				list = append(list, p)
			}
		}
		want := map[string]banyan.Atom{}
		used := map[banyan.Atom]int{}
		for i, node := range Plan(members, list) {
			want[list[i].Name] = node
			used[node]++
		}
		for _, m := range members {
			if m.Capacity > 0 && used[m.Name] > m.Capacity || m.Draining && used[m.Name] > 0 {
				t.Errorf("seed %d: %d on %+v", seed, used[m.Name], m)
			}
		}
		random.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
		for i, node := range Plan(members, list) {
			if want[list[i].Name] != node {
				t.Errorf("seed %d: %s is on %s, or on %s", seed, list[i].Name, want[list[i].Name], node)
			}
		}
	}
}

func BenchmarkPlan(b *testing.B) {
	members := nodes(50)
	for name, p := range map[string]Process{"plain": {}, "wishes": {Spread: Zone, Roles: []string{"io"}, Near: []string{"near"}}} {
		for i := range members {
			members[i].Roles = []string{"cpu", "io"}
		}
		list := copies("worker", 10000, p)
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				Plan(members, list)
			}
		})
	}
}
