// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"math"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/sysmon"
)

// clusterMap is who sees whom.
type clusterMap struct {
	Nodes   []introspect.Node
	Rows    []sight
	Splits  []split
	Alarms  []sysmon.Alarm // about links
	Present int            // nodes that have neither left nor are down
	Dots    []dot
	Lines   []line
	Size    int // of the drawing; 0: too many nodes for one
	Silent  int // nodes that do not answer
	More    int // nodes that are left out of the table
}

// sight is what one node sees of the others.
type sight struct {
	Node   banyan.Atom
	Silent string
	Cells  []cell
}

// cell is what one node sees of another.
type cell struct {
	Self      bool
	Text      string // in a word
	Bad       bool
	RoundTrip time.Duration // negative: not known
	linked    bool
}

// split is two nodes that do not see each other, or only one the other.
type split struct {
	From, To banyan.Atom
	Text     string
}

type dot struct {
	X, Y, TextY int
	Name        string
	Short       string
	Bad         bool
}

type line struct {
	X1, Y1, X2, Y2 int
	Bad            bool
	Title          string
}

const (
	maxDrawn = 16
	maxSeen  = 20
)

func loadMap(ctx context.Context, o *Observer, _ url.Values, _ visitor) (any, error) {
	nodes, err := o.view.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	return mapOf(nodes), nil
}

func mapOf(nodes []introspect.Node) clusterMap {
	m := clusterMap{Nodes: nodes, Splits: splits(nodes)}
	shown := nodes[:min(len(nodes), maxSeen)]
	m.More = len(nodes) - len(shown)
	for _, n := range nodes {
		if n.Missing() {
			m.Silent++
		}
		if n.State != "left" && n.State != "down" {
			m.Present++
		}
		for _, a := range n.Alarms {
			if a.Kind == sysmon.Flapping || a.Kind == sysmon.BusyLink || a.Kind == sysmon.SilentLink {
				m.Alarms = append(m.Alarms, a)
			}
		}
	}
	for _, n := range shown {
		s := sight{Node: n.Name, Silent: n.Silent}
		for _, other := range shown {
			s.Cells = append(s.Cells, sees(n, other.Name))
		}
		m.Rows = append(m.Rows, s)
	}
	if len(nodes) > 1 && len(nodes) <= maxDrawn {
		m.draw()
	}
	return m
}

// sees is what a node sees of another: by its links, and by what it believes of members.
func sees(n introspect.Node, other banyan.Atom) cell {
	c := cell{Self: n.Name == other, RoundTrip: -1}
	if c.Self || n.Silent != "" {
		return c
	}
	for _, l := range n.Links {
		if l.To == other {
			c.Text, c.RoundTrip, c.linked = "linked", l.RoundTrip, true
			if l.Via != "" {
				c.Text = "through " + short(l.Via)
			}
		}
	}
	for _, b := range n.Sees {
		if b.Node != other {
			continue
		}
		if b.State == "left" || b.State == "down" {
			c.Text = b.State
			return c
		}
		if b.Reach != "reachable" && b.Reach != "indirect" {
			c.Text, c.Bad = b.Reach, true
		} else if c.Text == "" && len(n.Links) >= introspect.MaxLinks { // its link may be among those left out
			c.Text = b.Reach
		}
	}
	if c.Text == "" {
		c.Text, c.Bad = "not connected", true
	}
	return c
}

// splits finds pairs that do not see each other.
func splits(nodes []introspect.Node) (list []split) {
	for i, a := range nodes {
		for _, b := range nodes[i+1:] {
			if a.Silent != "" || b.Silent != "" {
				continue
			}
			switch x, y := sees(a, b.Name), sees(b, a.Name); {
			case x.Bad && y.Bad:
				list = append(list, split{a.Name, b.Name, "do not see each other"})
			case x.Bad:
				list = append(list, split{a.Name, b.Name, "disagree: the first does not see the second"})
			case y.Bad:
				list = append(list, split{b.Name, a.Name, "disagree: the first does not see the second"})
			}
		}
	}
	return list
}

// draw puts the nodes on a circle, and a line between those that see each other.
func (m *clusterMap) draw() {
	m.Size = 320
	n := len(m.Nodes)
	mid, radius := float64(m.Size)/2, float64(m.Size)/2-46
	for i, x := range m.Nodes {
		turn := 2*math.Pi*float64(i)/float64(n) - math.Pi/2
		d := dot{X: int(mid + radius*math.Cos(turn)), Y: int(mid + radius*math.Sin(turn)), Name: string(x.Name), Short: short(x.Name), Bad: x.Silent != ""}
		d.TextY = d.Y + 28
		if d.Y < m.Size/3 {
			d.TextY = d.Y - 18
		}
		m.Dots = append(m.Dots, d)
	}
	for i, a := range m.Nodes {
		for j := i + 1; j < n; j++ {
			b := m.Nodes[j]
			l := line{X1: m.Dots[i].X, Y1: m.Dots[i].Y, X2: m.Dots[j].X, Y2: m.Dots[j].Y, Title: short(a.Name) + " and " + short(b.Name)}
			x, y := sees(a, b.Name), sees(b, a.Name)
			if (a.Silent != "" || b.Silent != "") && !x.linked && !y.linked { // else the one that answers tells of it
				continue
			}
			l.Bad = x.Bad || y.Bad || slices.ContainsFunc(m.Alarms, func(x sysmon.Alarm) bool {
				return x.Node == a.Name && x.On == string(b.Name) || x.Node == b.Name && x.On == string(a.Name)
			})
			m.Lines = append(m.Lines, l)
		}
	}
}

// short is a node's name without its domain, or without its host if that is this machine. Elsewhere it is often the
// host alone that tells nodes apart.
func short(n banyan.Atom) string {
	name, host, _ := strings.Cut(string(n), "@")
	switch {
	case host == "" || host == "localhost" || host == "127.0.0.1":
		return name
	case net.ParseIP(host) == nil:
		host, _, _ = strings.Cut(host, ".")
	}
	return name + "@" + host
}
