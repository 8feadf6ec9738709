// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/ops"
)

func TestPrintRun(t *testing.T) {
	run := ops.Run{Name: "agent/1", ChildCount: 1, Steps: []ops.Step{
		{Name: "ask", State: "ready", Limit: "model", OmittedAttempts: 7,
			Attempts: []ops.Attempt{{State: "failed", Error: "busy\x1b[2J"}, {State: "interrupted"}}},
		{Name: "tool", State: "waiting", Child: "tool/abc", ChildProblem: "panic"},
		{Name: "next", State: "done", Signal: "stop"},
	}}
	run.Values = &ops.Values{Input: ops.Value{Encoded: `"abc`, Bytes: 900},
		Steps: []ops.StepValues{{}, {}, {Name: "next", Result: ops.ValueOf([]byte("true"))}}}
	var out strings.Builder
	if err := printRun(run, &out, format{name: "table"}); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"waiting for limit model", "ask 1 failed", "ask 9 interrupted", "(child is parked)", "tool/abc",
		"the first 4 B of 900 B", "Signal stop, received by next: true"} {
		if !strings.Contains(got, want) || strings.Contains(got, "\x1b") {
			t.Errorf("want %q, and no escape:\n%s", want, &out)
		}
	}
}
