// SPDX-License-Identifier: Apache-2.0

package quorum

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Report is what is known about one node.
type Report struct {
	Name string
	// Problem is why the node cannot vote at all, with the remedy. It is empty if the node works.
	Problem  string
	Replicas []Replica
}

// Unreachable is the Problem of a node that does not answer.
const Unreachable = "unreachable: start it with its data directory, or repair the network"

// Replica is one node's view of a group. It travels as a map.
type Replica struct {
	Group uint64
	// Voters and Outgoing are nodes, as of the log index At. During a change of members, a quorum needs a majority of
	// each list. Otherwise Outgoing is empty.
	Voters, Outgoing []uint64
	At               uint64
	// Refused is why the replica does not run, or empty.
	Refused string
}

// need is a number of nodes that must come back, of those that a group misses.
type need struct {
	count int
	of    []uint64 // sorted
}

// Outage is what the groups lack. The zero value is no outage.
type Outage struct {
	// Groups have no quorum. It is sorted.
	Groups []uint64

	needs    []need
	names    map[uint64]string
	problems map[uint64]string
}

// Diagnose finds the groups without a quorum. nodes are by number, and one that is missing is unreachable. groups are
// known to exist: one that has no replica in the reports needs some node that has a Problem.
func Diagnose(nodes map[uint64]Report, groups []uint64) Outage {
	o := Outage{names: map[uint64]string{}, problems: map[uint64]string{}}
	newest := map[uint64]Replica{}
	var failed []uint64
	for _, number := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[number]
		o.names[number] = n.Name
		if n.Problem != "" {
			failed = append(failed, number)
			o.problems[number] = n.Problem
		}
		for _, r := range n.Replicas {
			if len(r.Voters) > 0 && r.At >= newest[r.Group].At {
				newest[r.Group] = r
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(newest)) {
		o.judge(nodes, group, newest[group].Voters)
		o.judge(nodes, group, newest[group].Outgoing)
	}
	for _, group := range groups {
		if _, ok := newest[group]; !ok && len(failed) > 0 {
			o.add(group, need{1, failed})
		}
	}
	slices.Sort(o.Groups)
	o.Groups = slices.Compact(o.Groups)
	return o
}

// judge adds what a group needs for a majority of voters.
func (o *Outage) judge(nodes map[uint64]Report, group uint64, voters []uint64) {
	var missing []uint64
	for _, number := range slices.Sorted(slices.Values(voters)) {
		if why := obstacle(nodes, number, group); why != "" {
			missing = append(missing, number)
			o.problems[number] = why
		}
	}
	if count := len(missing) - (len(voters)-1)/2; count > 0 {
		o.add(group, need{count, missing})
	}
}

// obstacle returns why a node does not vote in a group, or "".
func obstacle(nodes map[uint64]Report, number, group uint64) string {
	n, ok := nodes[number]
	if !ok {
		return Unreachable
	}
	if n.Problem != "" {
		return n.Problem
	}
	for _, r := range n.Replicas {
		if r.Group == group && r.Refused != "" {
			return "its replica cannot be used (" + r.Refused + "): start it with its latest data directory"
		}
	}
	return ""
}

func (o *Outage) add(group uint64, n need) {
	o.Groups = append(o.Groups, group)
	o.needs = append(o.needs, n)
}

// maxChoices bounds the text, since each group of a large cluster has other voters.
const maxChoices = 3

// String names the nodes that are needed, and the remedies. It is empty if there is no outage.
func (o Outage) String() string {
	if len(o.needs) == 0 {
		return ""
	}
	required, choices := o.simplify()
	var wanted []string
	if len(required) > 0 {
		wanted = append(wanted, o.list(required))
	}
	mentioned := slices.Clone(required)
	for i, c := range choices {
		if i == maxChoices {
			wanted = append(wanted, "more")
			break
		}
		wanted = append(wanted, fmt.Sprintf("%d of %s", c.count, o.list(c.of)))
		mentioned = append(mentioned, c.of...)
	}
	slices.Sort(mentioned)
	return fmt.Sprintf("the database needs %s (%s). If a needed node is lost for good, see \"banyan db recover\"",
		strings.Join(wanted, " and "), o.remedies(slices.Compact(mentioned)))
}

// simplify returns the nodes that nothing can replace, and what is still needed once they are back.
func (o Outage) simplify() (required []uint64, choices []need) {
	for _, n := range o.needs {
		if n.count == len(n.of) {
			required = append(required, n.of...)
		}
	}
	slices.Sort(required)
	required = slices.Compact(required)
	for _, n := range o.needs {
		rest := slices.DeleteFunc(slices.Clone(n.of), func(node uint64) bool { return slices.Contains(required, node) })
		choice := need{n.count - (len(n.of) - len(rest)), rest}
		known := func(c need) bool { return c.count >= choice.count && slices.Equal(c.of, choice.of) }
		if choice.count > 0 && !slices.ContainsFunc(choices, known) {
			choices = append(choices, choice)
		}
	}
	return required, choices
}

// remedies groups nodes by their problem.
func (o Outage) remedies(nodes []uint64) string {
	byProblem := map[string][]uint64{}
	for _, n := range nodes {
		byProblem[o.problems[n]] = append(byProblem[o.problems[n]], n)
	}
	var parts []string
	for _, problem := range slices.Sorted(maps.Keys(byProblem)) {
		if len(byProblem) == 1 {
			return problem
		}
		parts = append(parts, o.list(byProblem[problem])+": "+problem)
	}
	return strings.Join(parts, "; ")
}

func (o Outage) list(nodes []uint64) string {
	var names []string
	for _, n := range nodes {
		names = append(names, cmp.Or(o.names[n], fmt.Sprintf("node number %d", n)))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
