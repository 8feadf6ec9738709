// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"time"

	"github.com/banyan-go/banyan"
)

// Sight is what one node sees of another.
type Sight struct {
	Text      string // such as "linked", "unreachable" or "left"; "" if the node has not answered
	Bad       bool
	Linked    bool
	Via       banyan.Atom   // the node that relays the connection, if any
	RoundTrip time.Duration // negative if unknown
}

// SightOf combines the node's connections with its view of the members.
func (n Node) SightOf(other banyan.Atom) Sight {
	s := Sight{RoundTrip: -1}
	if n.Name == other || n.Silent != "" {
		return s
	}
	for _, l := range n.Links {
		if l.To == other {
			s = Sight{Text: "linked", Linked: true, Via: l.Via, RoundTrip: l.RoundTrip}
		}
	}
	for _, b := range n.Sees {
		if b.Node != other {
			continue
		}
		if b.State == "left" || b.State == "down" {
			s.Text = b.State
			return s
		}
		if b.Reach != "reachable" && b.Reach != "indirect" {
			s.Text, s.Bad = b.Reach, true
		} else if s.Text == "" && (n.OnDemand || len(n.Links) >= MaxLinks) { // it needs none, or Links omits it
			s.Text = b.Reach
		}
	}
	if s.Text == "" {
		s.Text, s.Bad = "not connected", true
	}
	return s
}

// Split is a pair of nodes that both answer, and of which at least From does not see To.
type Split struct {
	From, To banyan.Atom
	Text     string
}

// Splits finds the pairs of nodes that do not see each other.
func Splits(nodes []Node) (list []Split) {
	for i, a := range nodes {
		for _, b := range nodes[i+1:] {
			if a.Silent != "" || b.Silent != "" {
				continue
			}
			x, y := a.SightOf(b.Name), b.SightOf(a.Name)
			x.Bad, y.Bad = x.Bad || x.Text == "down", y.Bad || y.Text == "down" // it was forgotten, but it runs
			switch {
			case x.Bad && y.Bad:
				list = append(list, Split{a.Name, b.Name, "do not see each other"})
			case x.Bad:
				list = append(list, Split{a.Name, b.Name, "disagree: the first does not see the second"})
			case y.Bad:
				list = append(list, Split{b.Name, a.Name, "disagree: the first does not see the second"})
			}
		}
	}
	return list
}
