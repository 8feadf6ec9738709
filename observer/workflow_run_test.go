// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
)

func TestTimeline(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(1000+second, 0) }
	run := runView{Name: "agent/1", Finished: at(100), Steps: []ops.Step{
		{Name: "stored without attempts", Kind: "step", State: "done", Started: at(0), Finished: at(10), Failures: 3},
		{Name: "retried", Kind: "step", State: "done", Started: at(10), Finished: at(50), OmittedAttempts: 6,
			Waited: ops.LimitWait{Limit: "gpu", Started: at(35), Finished: at(40)},
			Attempts: []ops.Attempt{
				{Started: at(10), Finished: at(15), State: "failed"},
				{Started: at(30), State: "interrupted"},
				{Started: at(40), Finished: at(50), State: "done"},
			}},
		{Name: "limited", Kind: "step", State: "ready", Started: at(50), Limit: "<model>", Queued: at(60)},
		{Name: "last", Kind: "sleep", State: "done", Started: at(100), Finished: at(100)},
	}}
	want := [][]bar{
		{{"done", "The whole step: 10.0 s", 0, 10}},
		{
			{"wait", "Waiting for an attempt: 15.0 s", 15, 15},
			{"wait", "Waiting for an attempt: 10.0 s", 30, 10},
			{"limit", "Waiting for limit gpu: 5.0 s", 35, 5},
			{"failed", "Attempt 1, failed: 5.0 s", 10, 5},
			{"omitted", "6 more attempts: 15.0 s", 15, 15},
			{"failed", "Attempt 8, interrupted", 30, minBarWidth},
			{"done", "Attempt 9, done: 10.0 s", 40, 10},
		},
		{{"wait", "Waiting: 50.0 s", 50, 50}, {"limit", "Waiting for limit <model>: 40.0 s", 60, 40}},
		{{"wait", "Waiting", 100 - minBarWidth, minBarWidth}},
	}
	for i, row := range run.Timeline().Rows {
		if !slices.Equal(row.Bars, want[i]) {
			t.Errorf("%s: got %v, want %v", row.Name, row.Bars, want[i])
		}
	}
	body := string(page{path: runPath}.render(input{Data: run, Who: visitor{role: Operator}}, "main", 200).body)
	for _, text := range []string{"waiting for limit &lt;model&gt;", "3 failed attempts", "The next 6 are not stored"} {
		if !strings.Contains(body, text) {
			t.Errorf("the page lacks %q:\n%s", text, body)
		}
	}
}
