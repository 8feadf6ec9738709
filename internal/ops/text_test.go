// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

// A name or a text that is huge, or is no UTF-8, spoils no answer.
func TestOddTexts(t *testing.T) {
	for name, odd := range map[string]string{"huge": strings.Repeat("x", 128<<10), "broken": "caf\xe9"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim, ctx := linked(t, "a@sim", "b@sim")
				b, v := sim.Node("b@sim"), ops.Through()
				check := func(what string, answer any, silent bool, err error) {
					t.Helper()
					if text, _ := ops.JSON(answer); err != nil || silent || len(text) > 100<<10 {
						t.Errorf("%s: silent %v, %d bytes, %.200v", what, silent, len(text), err)
					}
				}
				if _, err := supervisor.New(odd, supervisor.OneForOne, supervisor.Worker(odd, newCart(""))).Start(b); err != nil {
					t.Fatal(err)
				}
				if _, err := ets.NewSet[string, int](b, banyan.Atom(odd)); err != nil {
					t.Fatal(err)
				}
				ref, err := banyan.SpawnState(b, &cart{}, banyan.Name(banyan.Atom(odd)))
				if err != nil {
					t.Fatal(err)
				}
				sysmon.Start(b).AddSource(func(time.Time) []sysmon.Reading {
					return []sysmon.Reading{{Kind: "odd", On: odd, Text: odd, Advice: odd, PID: ref.PID(), Over: true}}
				})
				<-time.After(3 * time.Second)
				list, err := v.Processes(ctx, ops.ProcessQuery{})
				check("processes", list, len(list.Silent) > 0, err)
				for _, p := range list.Rows {
					d, err := v.Process(ctx, p.PID, 0)
					check("process", d, false, err)
				}
				nodes, err := v.Nodes(ctx)
				check("nodes", nodes, len(ops.Absent(nodes, "")) > 0, err)
				trees, err := v.Trees(ctx, "b@sim")
				check("trees", trees, false, err)
				tables, err := v.Tables(ctx, "")
				check("tables", tables, len(tables.Silent) > 0, err)
				events, err := v.Events(ctx, "", 10)
				check("events", events, len(events.Silent) > 0, err)
			})
		})
	}
}
