// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// The chart's geometry, in pixels. The labels of the curves are to the right of the plot.
const (
	chartWidth  = 660
	chartHeight = 360
	plotLeft    = 44
	plotRight   = 470
	plotTop     = 44
	plotBottom  = 312
	labelHeight = 16
)

// The chart has no background. Every color has a contrast of at least 4:1 to both white and GitHub's dark theme.
const (
	neutralColor  = "#717a85"
	postgresColor = "#d9484f"
)

var rowColors = map[string]string{
	"write":    "#1f8f45",
	"read":     "#2f7be0",
	"transfer": "#b06f00",
	"jobs":     "#9560e0",
	"router":   "#0e8a96",
}

// A curve is a line of the chart.
type curve struct {
	label, color string
	dashed       bool
	points       []curvePoint // by ascending size
}

type curvePoint struct {
	nodes int
	ratio float64
}

func (c curve) last() curvePoint { return c.points[len(c.points)-1] }

// curves returns the ideal line, every row of Banyan, and the writes of PostgreSQL.
func (r scalingResults) curves() []curve {
	reference := r[0].referenceNodes
	ideal := curve{label: "linear", color: neutralColor, dashed: true}
	var curves []curve
	var sizes []int
	for _, p := range r {
		sizes = append(sizes, p.nodes)
		c := curve{label: "Banyan " + p.row, color: rowColors[p.row]}
		if p.side == "postgres" {
			c = curve{label: "PostgreSQL " + p.row, color: postgresColor}
		}
		ratio := p.ratio()
		if p.side == "postgres" && p.row != "write" || math.IsNaN(ratio) || math.IsInf(ratio, 0) {
			continue
		}
		if len(curves) == 0 || curves[len(curves)-1].label != c.label {
			curves = append(curves, c)
		}
		current := &curves[len(curves)-1]
		current.points = append(current.points, curvePoint{p.nodes, ratio})
	}
	slices.Sort(sizes)
	for _, size := range slices.Compact(sizes) {
		ideal.points = append(ideal.points, curvePoint{size, float64(size) / float64(reference)})
	}
	return append([]curve{ideal}, curves...)
}

// A chart is an SVG image under construction.
type chart struct {
	bytes.Buffer
	minNodes, maxNodes int
	maxRatio           float64
}

// drawChart returns an SVG image. The first curve is the ideal line, which has a point for every size.
func drawChart(curves []curve) []byte {
	ideal := curves[0]
	c := &chart{minNodes: ideal.points[0].nodes, maxNodes: ideal.last().nodes}
	for _, line := range curves {
		for _, p := range line.points {
			c.maxRatio = max(c.maxRatio, p.ratio)
		}
	}
	reference := slices.IndexFunc(ideal.points, func(p curvePoint) bool { return p.ratio == 1 })
	title := fmt.Sprintf("Throughput relative to %d nodes", ideal.points[reference].nodes)

	fmt.Fprintf(c, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img"`+
		` font-family="system-ui, sans-serif" font-size="13">`+"\n", chartWidth, chartHeight)
	fmt.Fprintf(c, "<title>%s</title>\n", title)
	c.text(plotLeft, plotTop-22, "start", neutralColor, title)
	c.drawAxes(ideal)
	for _, line := range slices.Backward(curves) { // writes are the headline, so they are drawn over the other rows
		c.drawCurve(line)
	}
	c.drawLabels(curves)
	c.WriteString("</svg>\n")
	return c.Bytes()
}

func (c *chart) x(nodes int) float64 {
	return plotLeft + (plotRight-plotLeft)*float64(nodes-c.minNodes)/float64(max(c.maxNodes-c.minNodes, 1))
}

func (c *chart) y(ratio float64) float64 { return plotBottom - (plotBottom-plotTop)*ratio/c.maxRatio }

func (c *chart) text(x, y float64, anchor, color, text string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" dy="0.35em" text-anchor="%s" fill="%s">%s</text>`+"\n", x, y, anchor, color, text)
}

func (c *chart) drawAxes(ideal curve) {
	const maxGridLines = 8
	step := math.Ceil(c.maxRatio / maxGridLines)
	for ratio := 0.0; ratio <= c.maxRatio; ratio += step {
		fmt.Fprintf(c, `<path d="M%d %.1fH%d" stroke="%s" opacity="0.3"/>`+"\n", plotLeft, c.y(ratio), plotRight, neutralColor)
		c.text(plotLeft-10, c.y(ratio), "end", neutralColor, fmt.Sprintf("%.0f×", ratio))
	}
	for _, p := range ideal.points {
		c.text(c.x(p.nodes), plotBottom+16, "middle", neutralColor, fmt.Sprint(p.nodes))
	}
	c.text((plotLeft+plotRight)/2, plotBottom+36, "middle", neutralColor, "nodes")
}

func (c *chart) drawCurve(line curve) {
	var points []string
	for _, p := range line.points {
		points = append(points, fmt.Sprintf("%.1f,%.1f", c.x(p.nodes), c.y(p.ratio)))
	}
	style := `stroke-width="2"`
	if line.dashed {
		style = `stroke-dasharray="5 4"`
	}
	fmt.Fprintf(c, `<polyline points="%s" fill="none" stroke="%s" %s/>`+"\n", strings.Join(points, " "), line.color, style)
	if line.dashed {
		return
	}
	for _, p := range line.points {
		fmt.Fprintf(c, `<circle cx="%.1f" cy="%.1f" r="3" fill="%s"/>`+"\n", c.x(p.nodes), c.y(p.ratio), line.color)
	}
}

// drawLabels puts each label at the end of its curve, or below the previous label if they would overlap.
func (c *chart) drawLabels(curves []curve) {
	fromTop := slices.Clone(curves)
	slices.SortStableFunc(fromTop, func(a, b curve) int { return cmp.Compare(b.last().ratio, a.last().ratio) })
	y := math.Inf(-1)
	for _, line := range fromTop {
		y = max(c.y(line.last().ratio), y+labelHeight)
		c.text(plotRight+12, y, "start", line.color, fmt.Sprintf("%.1f× %s", line.last().ratio, line.label))
	}
}
