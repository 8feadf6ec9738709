// SPDX-License-Identifier: Apache-2.0

package banyantest

import (
	"context"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
)

func TestBubbleOf(t *testing.T) {
	for header, want := range map[string]string{
		`goroutine 7 [running]:`:                                                  "",
		`goroutine 7 [running, synctest bubble 3]:`:                               "3",
		`goroutine 7 [select (durable), synctest bubble 31 labels:{"pid": "1"}]:`: "31",
		`goroutine 7 [select (durable), synctest bubble 31] {pid: 1}:`:            "31",
		`goroutine 7 [select labels:{"name": "a, synctest bubble 3"}]:`:           "",
		`goroutine 7 [select] {name: "a, synctest bubble 3"}:`:                    "",
	} {
		if got := bubbleOf(header); got != want {
			t.Errorf("bubbleOf(%q) = %q, want %q", header, got, want)
		}
	}
}

func TestProfilerLabelsDoNotChangeTheBubble(t *testing.T) {
	t.Setenv("GODEBUG", "tracebacklabels=1") // the default from Go 1.27 on
	synctest.Test(t, func(t *testing.T) {
		want := bubbleOf(header(stacks(false)[0]))
		pprof.Do(t.Context(), pprof.Labels("process", "cart"), func(context.Context) {
			labeled := header(stacks(false)[0])
			if !strings.Contains(labeled, "cart") {
				t.Fatalf("the header %q has no labels", labeled)
			}
			if got := bubbleOf(labeled); got != want || got == "" {
				t.Errorf("bubbleOf(%q) = %q, want %q", labeled, got, want)
			}
		})
	})
}
