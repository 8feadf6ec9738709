// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/measure"
	"github.com/banyan-go/banyan/internal/ops"
)

func TestCharts(t *testing.T) {
	v := loadPage{Window: defaultWindow, Histories: ops.Histories{Nodes: []ops.History{
		{Node: "a@host", History: measure.History{Step: time.Second, Series: []measure.Series{
			{Measure: measure.Received, Values: []float64{-1, 30, 120, -1, 60}}, {Measure: measure.Busy, Values: []float64{-1, 0.5, 0.97, 0, 0}}, {Measure: measure.Heap, Values: []float64{3 << 20, 0, 0, 0, 0}}}}},
		{Node: "b@host", Silent: "it is not reached"},
	}}}
	want := map[string]chart{
		"Messages received per second": {Top: "200", Lines: []chartLine{{Path: "M1 84.3L2 40.2h.1M4 69.6h.1", Now: "60", Most: "120"}}},
		"CPUs in use":                  {Top: "100 %", Lines: []chartLine{{Path: "M1 50.0L2 3.9L3 99.0L4 99.0h.1", Now: "0 %", Most: "97 %"}}},
		"Memory":                       {Top: "4.0 MB", Lines: []chartLine{{Path: "M0 25.5L1 99.0L2 99.0L3 99.0L4 99.0h.1", Now: "0 B", Most: "3.0 MB"}}},
		"Goroutines":                   {Top: "10"},
	}
	for _, c := range v.Charts() {
		w, ok := want[c.Title]
		if !ok {
			continue
		}
		delete(want, c.Title)
		if c.Top != w.Top || len(c.Lines) != len(w.Lines) {
			t.Errorf("%s: %+v", c.Title, c)
			continue
		}
		for i, l := range c.Lines {
			if l.Path != w.Lines[i].Path || l.Now != w.Lines[i].Now || l.Most != w.Lines[i].Most || !strings.HasPrefix(l.Style, "line") {
				t.Errorf("%s: %+v, want %+v", c.Title, l, w.Lines[i])
			}
		}
	}
	if len(want) > 0 {
		t.Errorf("%v are not drawn", want)
	}
}
