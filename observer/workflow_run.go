// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/url"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
)

// runView is the page of a run.
type runView ops.Run

func loadRun(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	get := ops.Workflows.Get
	if who.role >= Operator {
		get = ops.Workflows.GetWithValues
	}
	run, err := o.getRun(ctx, q.Get("run"), get)
	return runView(run), err
}

// Workflow returns the name of the run's workflow.
func (v runView) Workflow() string {
	name, _, _ := strings.Cut(v.Name, "/")
	return name
}

// timeline shows the steps of a run on one time axis.
type timeline struct {
	start, end time.Time
	Rows       []timelineRow
}

type timelineRow struct {
	ops.Step
	Values ops.StepValues // empty for roles below Operator
	Took   string
	Bars   []bar
}

// bar is a period of a step. X and Width are percentages of the axis.
type bar struct {
	Class, Title string
	X, Width     float64
}

// minBarWidth keeps an attempt visible alongside a wait of days.
const minBarWidth = 0.7

// shortestWait hides the moment between reaching a step and attempting it.
const shortestWait = 20 * time.Millisecond

// Timeline ends when the run has finished, or now.
func (v runView) Timeline() timeline {
	if len(v.Steps) == 0 {
		return timeline{}
	}
	t := timeline{start: v.Steps[0].Started, end: cmp.Or(v.Finished, time.Now())}
	for _, s := range v.Steps { // the clocks of the nodes differ
		if s.Started.Before(t.start) {
			t.start = s.Started
		}
		if last := cmp.Or(s.Finished, s.Started); last.After(t.end) {
			t.end = last
		}
	}
	for i, s := range v.Steps {
		row := timelineRow{Step: s, Took: preciseTime(cmp.Or(s.Finished, t.end).Sub(s.Started)), Bars: t.bars(s)}
		if v.Values != nil && i < len(v.Values.Steps) {
			row.Values = v.Values.Steps[i]
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// Ticks labels the quarters of the axis.
func (t timeline) Ticks() []string {
	ticks := []string{t.start.UTC().Format(time.TimeOnly)}
	for quarter := range time.Duration(4) {
		ticks = append(ticks, "+"+preciseTime(t.end.Sub(t.start)/4*(quarter+1)))
	}
	return ticks
}

// bars returns the waits of a step first, and then the periods that are drawn over them.
func (t timeline) bars(s ops.Step) []bar {
	end := cmp.Or(s.Finished, t.end)
	bars := t.waitBars(s, end)
	if w := s.Waited; w.Limit != "" {
		bars = append(bars, t.bar("limit", "Waiting for limit "+w.Limit, w.Started, w.Finished))
	}
	if s.Limit != "" {
		bars = append(bars, t.bar("limit", "Waiting for limit "+s.Limit, cmp.Or(s.Queued, s.Started), end))
	}
	for i, a := range s.Attempts {
		title := fmt.Sprintf("Attempt %d, %s", s.AttemptNumber(i), a.State)
		finished := cmp.Or(a.Finished, end)
		if a.State == "interrupted" { // it is unknown when
			finished = a.Started
		}
		if i == 1 && s.OmittedAttempts > 0 {
			first := s.Attempts[0]
			omitted := fmt.Sprintf("%d more attempts", s.OmittedAttempts)
			bars = append(bars, t.bar("omitted", omitted, cmp.Or(first.Finished, first.Started), a.Started))
		}
		bars = append(bars, t.bar(barClass(a.State), title, a.Started, finished))
	}
	return bars
}

// waitBars returns the periods of a step outside its attempts. Without attempts, that is the whole step.
func (t timeline) waitBars(s ops.Step, end time.Time) (bars []bar) {
	switch hasAttempts := s.Kind == "step" || s.Kind == "call"; {
	case len(s.Attempts) > 0:
	case hasAttempts && s.Limit == "" && s.Waited.Limit == "", s.Kind == "child": // a stored step may have no attempts
		return []bar{t.bar(barClass(s.State), "The whole "+s.Kind, s.Started, end)}
	default:
		return []bar{t.bar("wait", "Waiting", s.Started, end)}
	}
	add := func(from, to time.Time) {
		if to.Sub(from) >= shortestWait {
			bars = append(bars, t.bar("wait", "Waiting for an attempt", from, to))
		}
	}
	from := s.Started
	for _, a := range s.Attempts {
		add(from, a.Started)
		from = cmp.Or(a.Finished, a.Started)
	}
	if s.State != "running" {
		add(from, end)
	}
	return bars
}

func barClass(state string) string {
	switch state {
	case "done":
		return "done"
	case "failed", "blocked", "interrupted":
		return "failed"
	}
	return "running"
}

func (t timeline) bar(class, title string, from, to time.Time) bar {
	length := float64(max(t.end.Sub(t.start), 1))
	percent := func(d time.Duration) float64 { return math.Round(1e4*float64(d)/length) / 100 }
	width := min(max(percent(to.Sub(from)), minBarWidth), 100)
	x := min(max(percent(from.Sub(t.start)), 0), 100-width)
	if to.After(from) {
		title += ": " + preciseTime(to.Sub(from))
	}
	return bar{Class: class, Title: title, X: x, Width: width}
}

// preciseTime is wait with tenths, so that the lengths of steps can be compared.
func preciseTime(d time.Duration) string {
	switch {
	case d < time.Second:
		return wait(max(d, 0))
	case d < time.Minute:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < time.Hour:
		return fmt.Sprintf("%.1f min", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.1f h", d.Hours())
	}
	return fmt.Sprintf("%.1f days", d.Hours()/24)
}

// valuePreview returns the start of a value that does not fit on a line, and "" for one that does.
func valuePreview(v ops.Value) string {
	const most = 100
	if v.Bytes <= most {
		return ""
	}
	line := []rune(strings.Join(strings.Fields(v.Text()), " "))
	return string(line[:min(len(line), most)])
}
