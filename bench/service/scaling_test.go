// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/xml"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// pointOf returns a point with a round for each pair of a rate and the reference's rate.
func pointOf(side, row string, nodes int, rates ...[2]float64) scalingPoint {
	p := scalingPoint{side: side, row: row, nodes: nodes, referenceNodes: 3, isReference: nodes == 3}
	for _, pair := range rates {
		p.rounds = append(p.rounds, scalingRound{measurement: measurement{rate: pair[0]}, referenceRate: pair[1]})
	}
	return p
}

func TestShareOfLinearIsTheMedianOfRatios(t *testing.T) {
	// The ratios are 4, 3 and 2, whereas the ratio of the medians is 2.
	p := pointOf("banyan", "write", 12, [2]float64{400, 100}, [2]float64{900, 300}, [2]float64{400, 200})
	if got := p.shareOfLinear(); got != 0.75 {
		t.Errorf("share of linear is %v, want 0.75", got)
	}
}

func TestScalingRound(t *testing.T) {
	const ms = time.Millisecond
	before := usage{at: time.Now(), machines: []time.Duration{100 * ms, 0}, host: hostTime{busy: 1000 * ms, total: 2000 * ms}}
	after := usage{
		at:       before.at.Add(2 * time.Second),
		machines: []time.Duration{600 * ms, 250 * ms},
		host:     hostTime{busy: 4000 * ms, total: 6000 * ms},
	}
	r := newScalingRound([]time.Duration{ms, 3 * ms, 2 * ms}, before, after)
	got := []float64{r.rate, r.p99, r.cpuMicros, r.meanCores, r.maxCores, r.hostBusy}
	if want := []float64{1.5, 3, 250_000, 0.1875, 0.25, 0.75}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestScalingWarnings(t *testing.T) {
	tests := []struct {
		name, side string
		quota      float64
		round      scalingRound
		want       string
	}{
		{"limited by the quota", "banyan", 10, scalingRound{meanCores: 0.098, maxCores: 0.1, hostBusy: 0.8}, ""},
		{"uneven", "banyan", 10, scalingRound{meanCores: 0.07, maxCores: 0.1}, "the nodes used only 70 % of their quota"},
		{"busy primary", "postgres", 10, scalingRound{meanCores: 0.03, maxCores: 0.1}, ""},
		{"starved", "postgres", 10, scalingRound{meanCores: 0.03, maxCores: 0.06}, "no node reached its quota (at most 60 %)"},
		{"no quotas", "banyan", 0, scalingRound{hostBusy: 0.99}, "the host was saturated (99 % busy)"},
	}
	for _, tt := range tests {
		p := scalingPoint{side: tt.side, rounds: []scalingRound{tt.round}}
		if got := strings.Join(p.warnings(tt.quota), "; "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestChart(t *testing.T) {
	var results scalingResults
	for _, p := range []scalingPoint{ // in the order in which they are measured
		pointOf("banyan", "write", 6, [2]float64{180, 100}),
		pointOf("banyan", "write", 3, [2]float64{100, 100}),
		pointOf("banyan", "write", 12, [2]float64{700, 200}),
		pointOf("banyan", "write", 3, [2]float64{200, 200}),
		pointOf("banyan", "jobs", 12, [2]float64{0, 0}),
		pointOf("postgres", "write", 12, [2]float64{110, 100}),
		pointOf("postgres", "write", 3, [2]float64{100, 100}),
		pointOf("postgres", "read", 12, [2]float64{100, 100}),
	} {
		results.add(p)
	}
	got := map[string][]curvePoint{}
	for _, c := range results.curves() {
		got[c.label] = c.points
	}
	want := map[string][]curvePoint{
		"linear":           {{3, 1}, {6, 2}, {12, 4}},
		"Banyan write":     {{3, 1}, {6, 1.8}, {12, 3.5}},
		"PostgreSQL write": {{3, 1}, {12, 1.1}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got curves %v, want %v", got, want)
	}

	var svg struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal(drawChart(results.curves()), &svg); err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(svg.Texts, "3.5× Banyan write") {
		t.Errorf("the chart has no label for writes: %q", svg.Texts)
	}
}

func TestParseSizes(t *testing.T) {
	got, err := parseSizes("12,6,12")
	if want := []int{3, 6, 12}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestInvalidScalingFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-svg x.svg":                                  "needs -scaling",
		"-scaling -stored 5":                          "cannot be combined",
		"-scaling -nodes 2":                           "invalid -nodes",
		"-scaling -quota 1":                           "invalid -quota",
		"-sides banyan -quota 0":                      "invalid -quota",
		"-scaling -only hot":                          "matches none",
		"-scaling -addrs 127.0.0.1:1 -quota 20":       "cannot be combined",
		"-scaling -addrs 127.0.0.1:1 -sides postgres": "takes Banyan nodes",
		"-scaling -addrs 127.0.0.1:1 -svg x.svg":      "two clusters",
	} {
		if _, err := parseFlags(strings.Fields(args)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want one with %q", args, err, want)
		}
	}
}
