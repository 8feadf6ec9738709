// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/measure"
	"github.com/banyan-go/banyan/internal/ops"
)

// loadPage is how the nodes were in the time before now.
type loadPage struct {
	ops.Histories
	Window string
	node   banyan.Atom
	all    []banyan.Atom
}

// The times that can be looked at, and in how many steps.
var windows = map[string]time.Duration{"10 minutes": 10 * time.Minute, "2 hours": 2 * time.Hour}

const (
	defaultWindow = "10 minutes"
	chartSteps    = 120
)

func loadLoad(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	v := loadPage{Window: q.Get("time"), node: banyan.Atom(q.Get("node"))}
	if windows[v.Window] == 0 {
		v.Window = defaultWindow
	}
	var err error
	v.Histories, err = o.view.Histories(ctx, v.node, windows[v.Window], chartSteps)
	v.all = o.names(ctx)
	return v, err
}

// Node is the one that is looked at; empty: all. Names are those to choose from.
func (v loadPage) Node() banyan.Atom    { return v.node }
func (v loadPage) Names() []banyan.Atom { return v.all }

// Windows are the times to choose from.
func (v loadPage) Windows() []string { return []string{defaultWindow, "2 hours"} }

// chart is one measure of all nodes.
type chart struct {
	Title, Top string
	Width      int
	Lines      []chartLine
}

// chartLine is a node's.
type chartLine struct {
	Node      banyan.Atom
	Style     string
	Path      string // of the line, in SVG
	Now, Most string
}

// charts say what is drawn, and how its values are printed.
var charts = []struct {
	title string
	what  measure.Measure
	text  func(float64) string
	least float64 // the top is not below that
}{
	{"Messages received per second", measure.Received, rate, 10},
	{"Queued messages", measure.Waiting, rate, 10},
	{"CPUs in use", measure.Busy, percent, 0.1},
	{"Scheduling latency", measure.Delay, seconds, 0.001},
	{"Longest wait for a turn", measure.TurnWait, seconds, 0.01},
	{"Memory", measure.Heap, func(v float64) string { return size(int64(v)) }, 1 << 20},
	{"Garbage collection", measure.Collecting, percent, 0.1},
	{"Processes", measure.Processes, rate, 10},
	{"Goroutines", measure.Goroutines, rate, 10},
	{"Network bytes per second", measure.Traffic, func(v float64) string { return size(int64(v)) }, 1 << 10},
	{"Messages lost per second", measure.Lost, rate, 1},
}

func percent(v float64) string {
	if v < 0 {
		return unknown
	}
	return strconv.FormatFloat(v*100, 'f', 0, 64) + " %"
}

func seconds(v float64) string { return wait(time.Duration(v * float64(time.Second))) }

// styles is how many lines look different.
const styles = 8

// Charts are the drawings.
func (v loadPage) Charts() (list []chart) {
	for _, c := range charts {
		x := chart{Title: c.title, Width: chartSteps - 1}
		top := c.least
		for _, n := range v.Nodes {
			for _, v := range n.Of(c.what) {
				top = max(top, v)
			}
		}
		top = roundUp(top, c.what == measure.Heap || c.what == measure.Traffic)
		if c.what == measure.Busy || c.what == measure.Collecting {
			top = min(top, 1)
		}
		x.Top = c.text(top)
		for i, n := range v.Nodes {
			values := n.Of(c.what)
			if n.Silent != "" || len(values) == 0 {
				continue
			}
			l := chartLine{Node: n.Node, Style: fmt.Sprint("line", i%styles), Path: drawn(values, top), Now: c.text(values[len(values)-1])}
			most := -1.0
			for _, v := range values {
				most = max(most, v)
			}
			l.Most = c.text(most)
			if i >= styles {
				l.Style += " dashed"
			}
			x.Lines = append(x.Lines, l)
		}
		list = append(list, x)
	}
	return list
}

// roundUp gives a round number for the top of a chart: 1, 2 or 5 with zeros, or a power of two.
func roundUp(v float64, binary bool) float64 {
	if binary {
		return math.Pow(2, math.Ceil(math.Log2(v)))
	}
	unit := math.Pow(10, math.Floor(math.Log10(v)))
	for _, k := range []float64{1, 2, 5} {
		if v <= k*unit*1.0001 {
			return k * unit
		}
	}
	return 10 * unit
}

// drawn is a line through values, from 0 at the bottom to top. Where nothing is known there is a gap.
func drawn(values []float64, top float64) string {
	var b strings.Builder
	pen := "M"
	for i, v := range values {
		if v < 0 {
			pen = "M"
			continue
		}
		fmt.Fprintf(&b, "%s%d %.1f", pen, i, 99-98*min(v/top, 1))
		pen = "L"
		if i == len(values)-1 || values[i+1] < 0 {
			b.WriteString("h.1") // one that stands alone is seen, too
		}
	}
	return b.String()
}
