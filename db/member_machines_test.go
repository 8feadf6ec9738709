// SPDX-License-Identifier: Apache-2.0

package db

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/placement"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// rosterOn returns a roster with a node for each letter, which names its machine. A dash is a node that names none.
// The function edit, if not nil, may change each node.
func rosterOn(machines string, copies int, edit func(*nodeRow, *profileRow)) *roster {
	r := newRoster(1)
	for i, machine := range strings.Split(machines, "") {
		number := uint64(i + 1)
		n := nodeRow{number: number, store: number, ram: number, state: placement.Up}
		p := profileRow{RAM: number, Copies: copies, Machine: strings.Trim(machine, "-")}
		if edit != nil {
			edit(&n, &p)
		}
		r.rows = append(r.rows, n)
		r.profiles[number] = p
	}
	r.derive(nil)
	return r
}

// wantedVoters returns the voters that the meta group and the groups of the default class should have.
func wantedVoters(r *roster) map[uint64][]uint64 {
	all := map[uint64][]uint64{}
	for _, g := range append(r.groups(), txn.MetaGroup) {
		all[g] = placement.Of(g, r.rule(g), r.nodes(g), 0, nil).Voters
	}
	return all
}

// criticalMachine returns a machine whose loss would cost a group its quorum, or "".
func criticalMachine(machines string, groups map[uint64][]uint64) string {
	for _, voters := range groups {
		for _, lost := range machines {
			if spare(voters, func(n uint64) bool { return rune(machines[n-1]) != lost }) < 0 {
				return string(lost)
			}
		}
	}
	return ""
}

func TestNoMachineHasAMajority(t *testing.T) {
	zonings := map[string]map[string]string{
		"no zone":   nil,
		"one zone":  {"a": "x", "b": "x", "c": "x"},
		"two zones": {"a": "x", "b": "y", "c": "y"},
	}
	for _, machines := range []string{"aabc", "abca", "bcaa", "aabbc", "aabbcc", "aaabbcc", "abcabca", "bbccaaa"} {
		for _, copies := range []int{3, 5, 7} {
			for name, zones := range zonings {
				r := rosterOn(machines, copies, func(_ *nodeRow, p *profileRow) { p.Zone = zones[p.Machine] })
				if lost := criticalMachine(machines, wantedVoters(r)); lost != "" {
					t.Errorf("%s, %d copies, %s: machine %s has a majority", machines, copies, name, lost)
				}
			}
		}
	}
}

func TestZonesOutrankMachines(t *testing.T) {
	const zones = "xxxxyyzz"
	r := rosterOn("abcdeeff", 5, func(n *nodeRow, p *profileRow) { p.Zone = string(zones[n.number-1]) })
	if lost := criticalMachine(zones, wantedVoters(r)); lost != "" {
		t.Errorf("zone %s has a majority", lost)
	}
}

// Until the last node of a rollout names its machine, all builds must want the same voters.
func TestMachinesApplyOnceAllNodesNameOne(t *testing.T) {
	before := wantedVoters(rosterOn("-------", 5, nil))
	if criticalMachine("aaabbcc", before) == "" {
		t.Fatal("the groups are spread by chance")
	}
	for _, machines := range []string{"------c", "---bbcc", "-aabbcc"} {
		if got := wantedVoters(rosterOn(machines, 5, nil)); !maps.EqualFunc(got, before, slices.Equal) {
			t.Errorf("%s: voters %v, want %v", machines, got, before)
		}
	}
	for name, change := range map[string]func(*nodeRow, *profileRow){
		"dead":    func(n *nodeRow, _ *profileRow) { n.state = placement.Dead },
		"gone":    func(n *nodeRow, _ *profileRow) { n.state = placement.Gone },
		"joining": func(n *nodeRow, p *profileRow) { n.ram, *p = 0, profileRow{} },
		"worker":  func(_ *nodeRow, p *profileRow) { p.NoReplicas = true },
	} {
		r := rosterOn("aaabbcc-", 5, func(n *nodeRow, p *profileRow) {
			if p.Machine == "" {
				change(n, p)
			}
		})
		if lost := criticalMachine("aaabbcc-", wantedVoters(r)); lost != "" {
			t.Errorf("with a %s node that names no machine, machine %s has a majority", name, lost)
		}
	}
}

// TestMachineLoss cuts the power of each of three machines in turn, after a node has moved between two of them.
func TestMachineLoss(t *testing.T) {
	needs.Time(t)
	for first, machines := range map[string]string{"aabc": "abbc", "aaabbcc": "aabbbcc"} {
		t.Run(machines, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { machineLoss(t, first, machines) })
		})
	}
}

func machineLoss(t *testing.T, first, machines string) {
	p := newParty(t, len(machines), Options{Copies: 5, Expect: []banyan.Atom{"n1@sim"}})
	for i, name := range p.names { // one by one, so that their numbers follow their names
		p.opts.Machine = first[i : i+1]
		p.start(name)
	}
	spread := func(machines string) func() bool {
		return func() bool {
			m := databaseOf(p.dbs[p.names[0]]).member
			groups, err := m.allGroups(t.Context())
			alive := map[uint64][]uint64{}
			for number, g := range groups {
				if len(g.Alive) != len(g.Voters) || len(g.Voters) != m.roster().rule(number).Voters(len(machines)) {
					return false
				}
				alive[number] = g.Alive
			}
			leases := m.db.leaseVoters()
			if err != nil || len(leases) != 1 {
				return false
			}
			alive[0] = leases[0]
			return criticalMachine(machines, alive) == ""
		}
	}
	l := newLedger(p)
	p.until(time.Minute, "groups are spread over the machines", spread(first))
	for i, name := range p.names {
		if machines[i] != first[i] {
			p.sim.PowerOff(name)
			p.stop(name)
			p.opts.Machine = machines[i : i+1]
			p.reboot(name)
		}
	}
	for _, machine := range []string{"a", "b", "c"} {
		p.until(time.Minute, "groups are spread before the loss of "+machine, spread(machines))
		lost := p.names[strings.Index(machines, machine) : strings.LastIndex(machines, machine)+1]
		for _, name := range lost {
			p.sim.PowerOff(name)
		}
		p.stop(lost...)
		survivor := p.names[(strings.LastIndex(machines, machine)+1)%len(machines)]
		stop := l.run(survivor)
		l.progress()
		stop()
		p.until(time.Minute, "every group has a quorum", func() bool {
			r, err := databaseOf(p.dbs[survivor]).member.resilience(t.Context())
			return err == nil && r.Tolerates >= 0
		})
		l.verify()
		p.opts.Machine = machine
		p.reboot(lost...)
	}
}

func TestProfileRowFormat(t *testing.T) {
	sample, err := os.ReadFile("testdata/profile-machine.etf")
	noError(t, err)
	var row profileRow
	noError(t, etf.Unmarshal(sample, &row))
	if want := (profileRow{RAM: 7, Zone: "east", Copies: 3, Machine: "host-1"}); row != want {
		t.Errorf("decoded %+v, want %+v", row, want)
	}
	sample, err = os.ReadFile("testdata/profile-gathers.etf")
	noError(t, err)
	noError(t, etf.Unmarshal(sample, &row))
	if !row.Gathers || row.RAM != 8 {
		t.Errorf("decoded %+v", row)
	}
}

func TestWhoGathers(t *testing.T) {
	for _, c := range []struct {
		name, machines string
		copies         int
		second         func(*nodeRow, *profileRow) // edits the second node
		want           bool
	}{
		{"three", "abc", 3, nil, true},
		{"five", "abcde", 5, nil, true},
		{"one", "a", 3, nil, false},
		{"one of two learns", "ab", 3, nil, false},
		{"one of four learns", "abcd", 5, nil, false},
		{"more nodes than copies", "abcde", 3, nil, false},
		{"one disagrees", "abc", 3, func(_ *nodeRow, p *profileRow) { p.Gathers = false }, false},
		{"one stops", "abc", 3, func(_ *nodeRow, p *profileRow) { p.Phase = stopping }, false},
		{"one is dead", "abc", 3, func(n *nodeRow, _ *profileRow) { n.state = placement.Dead }, false},
		{"one has restarted", "abc", 3, func(n *nodeRow, _ *profileRow) { n.ram++ }, false},
		{"one of four is gone", "abcd", 3, func(n *nodeRow, _ *profileRow) { n.state = placement.Gone }, true},
	} {
		r := rosterOn(c.machines, c.copies, func(n *nodeRow, p *profileRow) {
			p.Gathers = true
			if n.number == 2 && c.second != nil {
				c.second(n, p)
			}
		})
		if got := r.gatherer.number == 1; got != c.want {
			t.Errorf("%s: node %d gathers", c.name, r.gatherer.number)
		}
		for group, holders := range r.holders() {
			if c.want && (r.homes[group] != 1 || len(holders) != r.equals) {
				t.Errorf("%s: group %d has the home %d and %d replicas", c.name, group, r.homes[group], len(holders))
			}
		}
	}
}
