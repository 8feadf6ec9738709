// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/latency"
)

// latencyPage shows the recent latencies of all nodes together, or of one.
type latencyPage struct {
	Node     string // "" for all
	Nodes    []string
	Missing  []string // nodes that did not answer
	Period   time.Duration
	Sections []latencySection
}

type latencySection struct {
	Title, About, Column string
	Rows                 []latencyRow
}

type latencyRow struct {
	Name, Message       string
	Rate                float64
	Mean, P50, P90, P99 time.Duration
}

func loadLatency(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) { //lint:any page.load
	if o.entities == nil {
		return nil, errNoEntities
	}
	reports, silent, err := o.entities.Latencies(ctx, o.via())
	if err != nil {
		return nil, err
	}
	v := latencyPage{Node: q.Get("node"), Missing: silent}
	var chosen []latency.Report
	for _, r := range reports {
		v.Nodes = append(v.Nodes, r.Node)
		if v.Node == "" || v.Node == r.Node {
			chosen, v.Period = append(chosen, r), max(v.Period, r.Period)
		}
	}
	slices.Sort(v.Nodes)
	rows := map[latency.Operation][]latencyRow{}
	for _, t := range latency.Merge(chosen) {
		mean := t.Sum / time.Duration(max(t.Count(), 1))
		row := latencyRow{t.Labels.Name, t.Labels.Detail, t.Rate, mean, t.Quantile(0.5), t.Quantile(0.9), t.Quantile(0.99)}
		rows[t.Labels.Operation] = append(rows[t.Labels.Operation], row)
	}
	v.Sections = []latencySection{
		{"HTTP requests", "Until the handler returns. Streams are excluded.", "Route", rows[latency.HTTP]},
		{"Calls", "As the caller sees them: with queueing, the commit and retries.", "Kind and message", rows[latency.Call]},
		{"Commits", "Until the database has stored a state.", "Kind", rows[latency.Commit]},
		{"Wake-ups", "Loading the state of an entity and running its constructor.", "Kind", rows[latency.WakeUp]},
	}
	return v, nil
}

// latencyText prints a latency in milliseconds, so that a column can be compared at a glance.
func latencyText(d time.Duration) string {
	if d < 10*time.Millisecond {
		return fmt.Sprintf("%.2f", d.Seconds()*1000)
	}
	return number(d.Milliseconds())
}
