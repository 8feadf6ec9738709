// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"math"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
)

// clusterMap is who sees whom.
type clusterMap struct {
	Nodes  []ops.Node
	Rows   []sight
	Splits []ops.Split
	judged
	Alarms   []sysmon.Alarm // about links
	Present  int            // nodes that have neither left nor are down
	Dots     []dot
	Lines    []line
	Size     int  // of the drawing; 0: too many nodes for one
	Silent   int  // nodes that have not answered, and are not known to have left for good
	More     int  // nodes that are left out of the table
	Numbered bool `shown:"-"` // the labels are numbers, because the names are too long
}

// sight is what one node sees of the others.
type sight struct {
	Node   banyan.Atom
	Label  string `shown:"-"`
	Silent string
	Cells  []cell
}

// cell is what one node sees of another.
type cell struct {
	Self bool
	ops.Sight
}

type dot struct {
	X, Y, TextY int
	Name        string
	Label       string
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
	maxLabel = 12 // bytes
)

func loadMap(ctx context.Context, o *Observer, _ url.Values, _ visitor) (any, error) {
	health, err := o.view.Health(ctx)
	if err != nil {
		return nil, err
	}
	m := mapOf(health.Nodes)
	m.Verdict = health.Verdict()
	return m, nil
}

func mapOf(nodes []ops.Node) clusterMap {
	m := clusterMap{Nodes: nodes, Splits: ops.Splits(nodes)}
	shown := nodes[:min(len(nodes), maxSeen)]
	m.More = len(nodes) - len(shown)
	for _, n := range nodes {
		if n.Missing() || n.Unobservable() {
			m.Silent++
		}
		if !n.Stopped() {
			m.Present++
		}
		for _, a := range n.Alarms {
			if a.Kind == sysmon.Flapping || a.Kind == sysmon.BusyLink || a.Kind == sysmon.SilentLink {
				m.Alarms = append(m.Alarms, a)
			}
		}
	}
	m.Numbered = slices.ContainsFunc(shown, func(n ops.Node) bool { return len(short(n.Name)) > maxLabel })
	for i, n := range shown {
		s := sight{Node: n.Name, Label: short(n.Name), Silent: n.Silent}
		if m.Numbered {
			s.Label = strconv.Itoa(i + 1)
		}
		for _, other := range shown {
			s.Cells = append(s.Cells, cell{n.Name == other.Name, n.SightOf(other.Name)})
		}
		m.Rows = append(m.Rows, s)
	}
	if len(nodes) > 1 && len(nodes) <= maxDrawn {
		m.draw()
	}
	return m
}

// draw puts the nodes on a circle, and a line between those that see each other.
func (m *clusterMap) draw() {
	m.Size = 320
	n := len(m.Nodes)
	mid, radius := float64(m.Size)/2, float64(m.Size)/2-46
	for i, x := range m.Nodes {
		turn := 2*math.Pi*float64(i)/float64(n) - math.Pi/2
		d := dot{X: int(mid + radius*math.Cos(turn)), Y: int(mid + radius*math.Sin(turn)), Name: string(x.Name), Label: m.Rows[i].Label, Bad: x.Silent != ""}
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
			x, y := a.SightOf(b.Name), b.SightOf(a.Name)
			if (a.Silent != "" || b.Silent != "") && !x.Linked && !y.Linked { // else the one that answers tells of it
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
