// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/workflowops"
)

func printRuns(list []workflowops.Run, out io.Writer, f format) error {
	now := time.Now()
	return rows[workflowops.Run]{list: list, narrow: 6, name: func(r workflowops.Run) string { return r.Name },
		head: []string{"RUN", "STATUS", "AGE", "TOOK", "STEP", "ERROR", "PARENT"},
		cols: func(r workflowops.Run) []string {
			return []string{r.Name, r.Status, age(r.Started, now), timeTaken(r.Started, r.Finished), r.Step,
				errorColumn(r.Cause(), f), r.Parent}
		}}.print(out, f)
}

func printRun(r workflowops.Run, out io.Writer, f format) error {
	switch f.name {
	case "json":
		e := json.NewEncoder(jsonOutput(out))
		e.SetEscapeHTML(false)
		e.SetIndent("", "  ")
		return e.Encode(r)
	case "jsonl", "name":
		return printRuns([]workflowops.Run{r}, out, f)
	}
	status := r.Status
	if r.Canceled && status != "canceled" {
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
	return rows[workflowops.Step]{list: r.Steps, narrow: 8,
		head: []string{"STEP", "KIND", "STATE", "STARTED", "TOOK", "DUE", "FAILURES", "ERROR", "CHILD"},
		cols: func(s workflowops.Step) []string {
			state := s.State
			if s.InDoubt {
				state += " (in doubt)"
			}
			return []string{s.Name, s.Kind, state, timeColumn(s.Started), timeTaken(s.Started, s.Finished),
				timeColumn(s.Due), fmt.Sprint(s.Failures), errorColumn(s.Error, f), s.Child}
		}}.print(out, f)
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
