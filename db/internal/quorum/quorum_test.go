// SPDX-License-Identifier: Apache-2.0

package quorum

import (
	"slices"
	"strings"
	"testing"
)

func TestDiagnose(t *testing.T) {
	up := func(name string, replicas ...Replica) Report { return Report{Name: name, Replicas: replicas} }
	down := func(name string) Report { return Report{Name: name, Problem: Unreachable} }
	group := func(group, at uint64, voters ...uint64) Replica { return Replica{Group: group, At: at, Voters: voters} }
	three := group(1, 5, 1, 2, 3)
	for name, test := range map[string]struct {
		nodes  []Report // numbered from 1
		known  []uint64
		groups []uint64
		want   string
	}{
		"a minority is down":      {nodes: []Report{up("a", three), up("b", three), down("c")}},
		"a majority is down":      {[]Report{up("a", three), down("b"), down("c")}, nil, []uint64{1}, "needs 1 of b, c (unreachable"},
		"half is down":            {[]Report{up("a", group(1, 5, 1, 2)), down("b")}, nil, []uint64{1}, "needs b (unreachable"},
		"the newest voters count": {[]Report{up("a", three), up("b", group(1, 9, 3)), down("c")}, nil, []uint64{1}, "needs c ("},
		"a change of members": {[]Report{up("a", Replica{Group: 1, Voters: []uint64{1}, Outgoing: []uint64{2}}), down("b")},
			nil, []uint64{1}, "needs b ("},
		"one node serves two groups": {[]Report{up("a", three, group(2, 5, 3)), down("b"), down("c")}, nil, []uint64{1, 2}, "needs c ("},
		"a node and a choice": {[]Report{up("a", three, group(2, 5, 4)), down("b"), down("c"), down("d")}, nil, []uint64{1, 2},
			"needs d and 1 of b, c ("},
		"no replica is left": {[]Report{up("a"), down("b"), down("c")}, []uint64{7}, []uint64{7}, "needs 1 of b, c ("},
		"an unknown voter":   {[]Report{up("a", group(1, 5, 9))}, nil, []uint64{1}, "needs node number 9 ("},
		"different problems": {[]Report{up("a", three), {Name: "b", Problem: "full"}, down("c")}, nil, []uint64{1}, "(b: full; c: unreachable"},
		"a refused replica": {[]Report{up("a", three), up("b", Replica{Group: 1, Refused: "too old"}), down("c")}, nil, []uint64{1},
			"b: its replica cannot be used (too old)"},
	} {
		nodes := map[uint64]Report{}
		for i, n := range test.nodes {
			nodes[uint64(i+1)] = n
		}
		o := Diagnose(nodes, test.known)
		if text := o.String(); !slices.Equal(o.Groups, test.groups) || !strings.Contains(text, test.want) || test.want == "" && text != "" {
			t.Errorf("%s: groups %v, %q; want %v, %q", name, o.Groups, text, test.groups, test.want)
		}
	}
}
