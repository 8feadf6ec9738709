// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/plaintext"

	"github.com/banyan-go/banyan/internal/ops"
)

func printRuns(list []ops.Run, out io.Writer, f format) error {
	now := time.Now()
	narrow := 6
	if slices.ContainsFunc(list, func(r ops.Run) bool { return r.Parent != "" || r.ChildCount > 0 }) {
		narrow = 8
	}
	return rows[ops.Run]{list: list, narrow: narrow, name: func(r ops.Run) string { return r.Name },
		head: []string{"RUN", "STATUS", "AGE", "TOOK", "STEP", "ERROR", "PARENT", "CHILDREN"},
		cols: func(r ops.Run) []string {
			step := r.Step
			if r.StepLimit != "" {
				step += " (waiting for limit " + r.StepLimit + ")"
			}
			return []string{r.Name, statusOfRun(r), age(r.Started, now), timeTaken(r.Started, r.Finished), step,
				errorColumn(r.Cause(), f), r.Parent, fmt.Sprint(r.ChildCount)}
		}}.print(out, f)
}

func printRun(r ops.Run, out io.Writer, f format) error {
	switch f.name {
	case "json":
		e := json.NewEncoder(jsonOutput(out))
		e.SetEscapeHTML(false)
		e.SetIndent("", "  ")
		return e.Encode(r)
	case "jsonl", "name":
		return printRuns([]ops.Run{r}, out, f)
	}
	status := statusOfRun(r)
	if r.Canceled && r.Status != "canceled" {
		status += " (canceled)"
	}
	var head strings.Builder
	for _, field := range [][2]string{{"Run", r.Name}, {"Status", status}, {"Started", timeColumn(r.Started)},
		{"Finished", timeColumn(r.Finished)}, {"Parent", r.Parent}, {"Error", r.Error}, {"Problem", r.Problem}} {
		if field[1] != "" {
			fmt.Fprintf(&head, "%-10s%s\n", field[0]+":", printable(field[1]))
		}
	}
	if _, err := fmt.Fprintln(out, head.String()); err != nil {
		return err
	}
	if err := printSteps(r, out, f); err != nil {
		return err
	}
	if err := printAttempts(r.Steps, out, f); err != nil || r.Values == nil {
		return err
	}
	_, err := io.WriteString(out, valuesText(r))
	return err
}

func printSteps(r ops.Run, out io.Writer, f format) error {
	narrow := 8
	if r.ChildCount > 0 {
		narrow = 9
	}
	return rows[ops.Step]{list: r.Steps, narrow: narrow,
		head: []string{"STEP", "KIND", "STATE", "STARTED", "TOOK", "DUE", "FAILURES", "ERROR", "CHILD"},
		cols: func(s ops.Step) []string {
			state := s.State
			if s.Limit != "" {
				state = "waiting for limit " + s.Limit
			}
			if w := s.Waited; s.Limit == "" && w.Limit != "" {
				state += fmt.Sprintf(" (waited %s for limit %s)", timeTaken(w.Started, w.Finished), w.Limit)
			}
			if s.ChildProblem != "" {
				state += " (child is parked)"
			}
			if s.InDoubt {
				state += " (in doubt)"
			}
			return []string{s.Name, s.Kind, state, timeColumn(s.Started), timeTaken(s.Started, s.Finished),
				timeColumn(s.Due), fmt.Sprint(s.Failures), errorColumn(cmp.Or(s.Error, s.ChildProblem), f), s.Child}
		}}.print(out, f)
}

// printAttempts lists the attempts of the steps that have had more than one.
func printAttempts(steps []ops.Step, out io.Writer, f format) error {
	var list [][]string
	for _, s := range steps {
		if len(s.Attempts) < 2 {
			continue
		}
		for i, a := range s.Attempts {
			if i == 1 && s.OmittedAttempts > 0 {
				list = append(list, []string{s.Name, "", fmt.Sprint(s.OmittedAttempts, " not stored"), "", "", ""})
			}
			list = append(list, []string{s.Name, fmt.Sprint(s.AttemptNumber(i)), a.State, timeColumn(a.Started),
				timeTaken(a.Started, a.Finished), errorColumn(a.Error, f)})
		}
	}
	if len(list) == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(out); err != nil {
		return err
	}
	return rows[[]string]{list: list, narrow: 6, head: []string{"STEP", "ATTEMPT", "STATE", "STARTED", "TOOK", "ERROR"},
		cols: func(cols []string) []string { return cols }}.print(out, f)
}

func valuesText(r ops.Run) string {
	var b strings.Builder
	add := func(label string, v ops.Value) {
		if v.Bytes == 0 {
			return
		}
		fmt.Fprintf(&b, "\n%s: %s", label, plaintext.Of(v.Text()))
		if v.IsCut() {
			fmt.Fprintf(&b, "\n(truncated: the first %s of %s are shown)", byteSize(int64(len(v.Encoded))), byteSize(int64(v.Bytes)))
		}
	}
	add("Input", r.Values.Input)
	for i, s := range r.Values.Steps {
		add("Input of "+printable(s.Name), s.Input)
		if i < len(r.Steps) && r.Steps[i].Signal != "" {
			add("Signal "+printable(r.Steps[i].Signal)+", received by "+printable(s.Name), s.Result)
		} else {
			add("Result of "+printable(s.Name), s.Result)
		}
	}
	for _, m := range r.Values.Unread {
		add("Signal "+printable(m.Name)+", unread", m.Value)
	}
	add("Result", r.Values.Result)
	return b.String() + "\n"
}

func timeColumn(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

func timeTaken(started, finished time.Time) string {
	if finished.IsZero() {
		return ""
	}
	if d := finished.Sub(started); d < time.Minute {
		return max(d, 0).Round(time.Millisecond).String()
	}
	return age(started, finished)
}

// runResultJSON is the output of the commands that change a run. Its fields are a contract.
type runResultJSON struct {
	Name   string `json:"name"`
	Result string `json:"result"`
}

func printRunResults(list []runResultJSON, out io.Writer, f format) error {
	return rows[runResultJSON]{list: list, bare: true, narrow: 2, name: func(r runResultJSON) string { return r.Name },
		cols: func(r runResultJSON) []string { return []string{r.Result, r.Name} }}.print(out, f)
}

func statusOfRun(r ops.Run) string {
	if r.Paused {
		return r.Status + " (paused)"
	}
	return r.Status
}
