// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan"
)

// Level is the severity of a verdict.
type Level string

// The levels.
const (
	Healthy  Level = "healthy"
	Degraded Level = "degraded" // something is missing or unknown, and the cluster may still work
	Failing  Level = "failing"
)

// Verdict says whether a cluster is healthy, and if not, why.
type Verdict struct {
	Level    Level
	Summary  string
	Problems []Problem // the most severe kinds first
}

// Problem is one reason why a cluster is not healthy.
type Problem struct {
	Kind ProblemKind
	Node banyan.Atom
	Text string
}

// ProblemKind classifies problems.
type ProblemKind string

// The kinds of problems.
const (
	NoQuorum      ProblemKind = "no quorum"
	AlarmRaised   ProblemKind = "alarm"
	NodeMissing   ProblemKind = "missing"
	NodeNotReady  ProblemKind = "not ready"
	NodeDraining  ProblemKind = "draining"
	NodeUnasked   ProblemKind = "could not ask"
	NodesSplit    ProblemKind = "split"
	ReplicaFaulty ProblemKind = "database degraded"
)

// problemKinds has the order of a summary, and its phrases for one problem and for several.
var problemKinds = []struct {
	kind      ProblemKind
	level     Level
	one, many string
}{
	{NoQuorum, Failing, "the database has no quorum", "the database has no quorum"},
	{AlarmRaised, Failing, "1 alarm", "# alarms"},
	{NodeMissing, Degraded, "1 node is missing", "# nodes are missing"},
	{NodeNotReady, Degraded, "1 node is not ready", "# nodes are not ready"},
	{NodeDraining, Degraded, "1 node is draining", "# nodes are draining"},
	{NodeUnasked, Degraded, "1 node could not be asked", "# nodes could not be asked"},
	{NodesSplit, Degraded, "some nodes do not see each other", "some nodes do not see each other"},
	{ReplicaFaulty, Degraded, "the database needs attention", "the database needs attention"},
}

// Verdict is Healthy only if every node that should be there has answered, is ready, and has no alarm. It depends on h
// alone.
func (h Health) Verdict() Verdict {
	var found []Problem
	for _, n := range h.Nodes {
		for _, a := range n.Alarms {
			found = append(found, Problem{AlarmRaised, n.Name, fmt.Sprintf("%s: %s", a.Kind, a.Text)})
		}
		found = append(found, h.problemsOf(n)...)
	}
	for _, s := range Splits(h.Nodes) {
		found = append(found, Problem{NodesSplit, s.From, fmt.Sprintf("it does not see %s", s.To)})
	}
	// A missing node explains the replicas that are missing.
	if slices.ContainsFunc(h.Nodes, Node.Missing) {
		found = slices.DeleteFunc(found, func(p Problem) bool { return p.Kind == ReplicaFaulty })
	}

	v := Verdict{Level: Healthy}
	var phrases []string
	for _, k := range problemKinds {
		ofKind := slices.DeleteFunc(slices.Clone(found), func(p Problem) bool { return p.Kind != k.kind })
		if len(ofKind) == 0 {
			continue
		}
		phrase := k.one
		if len(ofKind) > 1 {
			phrase = strings.Replace(k.many, "#", strconv.Itoa(len(ofKind)), 1)
		}
		if v.Level == Healthy {
			v.Level = k.level
		}
		phrases, v.Problems = append(phrases, phrase), append(v.Problems, ofKind...)
	}
	isReady := func(r Readiness) bool { return len(r.Reasons) == 0 }
	if len(h.Readiness) > 0 && len(h.Unanswered) == 0 && !slices.ContainsFunc(h.Readiness, isReady) {
		v.Level = Failing
	}
	if len(h.Nodes) == 0 {
		v.Level, phrases = Failing, []string{"no node could be asked"}
	}
	text := cmp.Or(strings.Join(phrases, "; "), "the cluster is healthy")
	v.Summary = strings.ToUpper(text[:1]) + text[1:]
	return v
}

// problemsOf returns those of one node, apart from its alarms. It has at most one of each kind.
func (h Health) problemsOf(n Node) (list []Problem) {
	add := func(kind ProblemKind, text string) { list = append(list, Problem{kind, n.Name, text}) }
	switch {
	case n.Missing() && n.State == "down":
		add(NodeMissing, `it was forgotten, and the database expects it back: restart it, or run "banyan db remove"`)
	case n.Missing() && n.Stopped():
		add(NodeMissing, `it has stopped, and the database expects it back: start it, or run "banyan db remove"`)
	case n.Missing():
		add(NodeMissing, n.Silent)
	case n.Unobservable():
		add(NodeUnasked, n.Silent)
	}
	if n.Silent != "" {
		return list
	}
	failure := slices.IndexFunc(h.Unanswered, func(f Failure) bool { return f.Node == n.Name })
	checked := slices.IndexFunc(h.Readiness, func(r Readiness) bool { return r.Node == n.Name })
	if failure >= 0 {
		add(NodeUnasked, h.Unanswered[failure].Why)
	} else if checked < 0 {
		add(NodeUnasked, "its readiness is unknown")
	}
	if checked < 0 {
		return list
	}
	switch r := h.Readiness[checked]; {
	case r.NoQuorum:
		add(NoQuorum, strings.Join(r.Reasons, "; "))
	case slices.Equal(r.Reasons, []string{reasonDraining}):
		add(NodeDraining, "it receives no new work")
	case len(r.Reasons) > 0:
		add(NodeNotReady, strings.Join(r.Reasons, "; "))
	case r.Degraded != "":
		add(ReplicaFaulty, r.Degraded)
	}
	return list
}
