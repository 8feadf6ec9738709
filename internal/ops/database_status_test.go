// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clusterhook"
)

func TestWithout(t *testing.T) {
	all := []banyan.Atom{"a@x", "b@x", "c@x"}
	nodes := []DatabaseNode{{Name: "a@x", State: "up"}, {Name: "b@x", State: "up"}}
	for _, c := range []struct {
		group DatabaseGroup
		want  string
	}{
		{DatabaseGroup{Voters: all, Alive: 3}, ""},
		{DatabaseGroup{Voters: all, Alive: 2}, "would have no quorum"},
		{DatabaseGroup{Voters: all[1:], Alive: 2}, ""},
		{DatabaseGroup{Voters: all[:1], Alive: 1, Learners: 1}, ""},
		{DatabaseGroup{Voters: all[:1], Alive: 1}, "have their only replica on this node"},
	} {
		got := without(Database{Nodes: nodes, Groups: []DatabaseGroup{c.group}}, "a@x")
		if strings.TrimPrefix(strings.Join(got, ""), "1 of 1 groups of the database ") != c.want {
			t.Errorf("%+v: %q", c.group, got)
		}
	}
}

func TestSummaryCountsTheVotersThatCanBeReliedOn(t *testing.T) {
	status := DatabaseStatus{Node: 1, Groups: []GroupStatus{{Voters: []uint64{1, 2, 3, 4, 5, 6}}}, Nodes: []NodeStatus{
		{Number: 1, Name: "self", State: "up"},
		{Number: 2, Name: "relayed", State: "up"},
		{Number: 3, Name: "direct", State: "up"},
		{Number: 4, Name: "silent", State: "up", Silent: maxSilence},
		{Number: 5, Name: "down", State: "down"}, // and 6 is unknown
	}}
	own := clusterhook.Connections{Relayed: map[string]string{"relayed": "direct", "silent": "direct"}}
	if g := status.summarize(own).Groups[0]; g.Alive != 3 || g.AtRisk != 1 {
		t.Errorf("with a relay: %d alive and %d at risk, want 3 and 1", g.Alive, g.AtRisk)
	}
	own.TLSProblem = "the certificate has expired"
	if g := status.summarize(own).Groups[0]; g.Alive != 3 || g.AtRisk != 2 {
		t.Errorf("with an expired certificate: %d alive and %d at risk, want 3 and 2", g.Alive, g.AtRisk)
	}
}

func TestReplicaIsNotBehindBeforeItsFirstSnapshot(t *testing.T) {
	for _, c := range []struct{ applied, commit, want uint64 }{{0, 900, 0}, {7, 10, 3}, {11, 10, 0}} {
		status := DatabaseStatus{Groups: []GroupStatus{{Applied: c.applied, Commit: c.commit}}}
		if got := status.summarize(clusterhook.Connections{}).Groups[0].Behind; got != c.want {
			t.Errorf("applied %d of %d: %d behind, want %d", c.applied, c.commit, got, c.want)
		}
	}
}
