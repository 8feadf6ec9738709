// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"testing"

	"github.com/banyan-go/banyan"
)

// These are the cases that cmd/banyan's TestPagesCommandAndProbesAgree cannot set up.
func TestVerdict(t *testing.T) {
	a := Node{Name: "a", Links: []Link{{To: "b"}}}
	b := Node{Name: "b", Links: []Link{{To: "a"}}}
	ready := func(nodes ...banyan.Atom) (list []Readiness) {
		for _, node := range nodes {
			list = append(list, Readiness{Node: node})
		}
		return list
	}
	seeing := func(name, other banyan.Atom, state string) Node {
		return Node{Name: name, OnDemand: true, Sees: []Belief{{other, state, "reachable"}}}
	}
	withC := func(c Node) Health {
		c.Name = "c"
		return Health{Nodes: []Node{a, b, c}, Readiness: ready("a", "b")}
	}
	for want, all := range map[string][]Health{
		"The cluster is healthy": {
			withC(Node{State: "left", Silent: "gone"}), withC(Node{State: "down", Silent: "gone"}),
			{Nodes: []Node{seeing("a", "b", "up"), seeing("b", "a", "up")}, Readiness: ready("a", "b")},
		},
		"1 node is missing": {withC(Node{Expected: true, Silent: "not met"}), withC(Node{State: "joining", Silent: "late"})},
		"1 node could not be asked": {
			withC(Node{Silent: cannotBeAsked}),
			withC(joinNodes(nil, []Node{{Name: "c", State: "up", Reach: "reachable"}})[0]),
			{Nodes: []Node{a, b}, Readiness: ready("a")},
			{Nodes: []Node{a, b}, Readiness: ready("a", "b"), Unanswered: []Failure{{Node: "b"}}},
		},
		"Some nodes do not see each other": {
			{Nodes: []Node{a, {Name: "b"}}, Readiness: ready("a", "b")},
			{Nodes: []Node{seeing("a", "b", "down"), b}, Readiness: ready("a", "b")},
		},
		"The database needs attention": {{Nodes: []Node{a}, Readiness: []Readiness{{Node: "a", Degraded: "a replica is missing"}}}},
		"No node could be asked":       {{}},
	} {
		for i, h := range all {
			if v := h.Verdict(); v.Summary != want || (v.Level == Healthy) != (want == "The cluster is healthy") {
				t.Errorf("case %d of %q: %+v", i, want, v)
			}
		}
	}
}
