// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/internal/ops"
)

// latencyPage shows the recent latencies of all nodes together, or of one.
type latencyPage struct {
	Node     string // "" for all
	Nodes    []string
	Missing  []string // nodes that did not answer
	Untimed  []string // further nodes that did not report their calls to servers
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

func loadLatency(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	v := latencyPage{Node: q.Get("node")}
	var plain latency.Reports
	var plainErr error
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { plain, plainErr = o.view.CallLatencies(ctx) })
	if o.shows(ops.PlaceFeature) {
		reports, err := o.place().Latencies(ctx, true)
		if err != nil && !errors.Is(err, ops.ErrNotStarted) {
			return nil, err
		}
		rows := v.add(reports.Nodes)
		v.Missing = reports.Silent
		v.Sections = []latencySection{
			{"HTTP requests", "Until the handler returns. Streams are excluded.", "Route", rows[latency.HTTP]},
			{"Calls", "As the caller sees them: with queueing, the commit and retries.", "Kind and message", rows[latency.Call]},
			{"Commits", "Until the database has stored a state.", "Kind", rows[latency.Commit]},
			{"Wake-ups", "Loading the state of an entity and running its constructor.", "Kind", rows[latency.WakeUp]},
		}
	}
	wg.Wait()
	if plainErr != nil {
		if v.Sections == nil {
			return nil, plainErr
		}
		plain.Silent = v.Nodes
	}
	v.Untimed = slices.DeleteFunc(slices.Clone(plain.Silent), func(n string) bool { return slices.Contains(v.Missing, n) })
	const about = "As the caller sees them, with queueing and the network. They are timed only while this page is open."
	rows := v.add(plain.Nodes)
	v.Sections = append(v.Sections, latencySection{"Calls to servers", about, "Server and message", rows[latency.Call]})
	return v, nil
}

// add notes the nodes and the period of reports, and returns the rows of the chosen nodes.
func (v *latencyPage) add(reports []latency.Report) map[latency.Operation][]latencyRow {
	var chosen []latency.Report
	for _, r := range reports {
		v.Nodes = append(v.Nodes, r.Node)
		if v.Node == "" || v.Node == r.Node {
			chosen, v.Period = append(chosen, r), max(v.Period, r.Period)
		}
	}
	slices.Sort(v.Nodes)
	v.Nodes = slices.Compact(v.Nodes)
	rows := map[latency.Operation][]latencyRow{}
	for _, t := range latency.Merge(chosen) {
		mean := t.Sum / time.Duration(max(t.Count(), 1))
		row := latencyRow{t.Labels.Name, t.Labels.Detail, t.Rate, mean, t.Quantile(0.5), t.Quantile(0.9), t.Quantile(0.99)}
		rows[t.Labels.Operation] = append(rows[t.Labels.Operation], row)
	}
	return rows
}

// percentileText is latencyText for an estimate. The first bucket is too wide for one: a local call takes a hundredth
// of its bound.
func percentileText(d time.Duration) string {
	if d <= latency.Bounds[0] {
		return "≤ " + latencyText(latency.Bounds[0])
	}
	return latencyText(d)
}

// latencyText prints a latency in milliseconds, so that a column can be compared at a glance.
func latencyText(d time.Duration) string {
	if d < 10*time.Millisecond {
		return fmt.Sprintf("%.2f", d.Seconds()*1000)
	}
	return number(d.Milliseconds())
}
