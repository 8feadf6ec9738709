// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
)

var update = flag.Bool("update", false, "write testdata anew")

// nasty is users' text that must stay text.
const nasty = "<script>alert(1)</script>\x1b[31m\u202e"

// sample is a cluster with so many processes, in which everything is fixed.
func sample(n int) (v overview, list processesPage, trees treePage) {
	now := time.Now()
	pid := func(i int) banyan.PID { return banyan.PID{Node: "a@host", ID: uint32(i + 2), Serial: 1, Creation: 7} }
	for i := range min(n, 100) {
		list.Rows = append(list.Rows, ops.Process{PID: pid(i), Name: fmt.Sprint("cart_", i), Kind: "*shop.Cart", Status: "idle", Queue: n - i, In: float64(i) / 2,
			Out: -1, Restarts: int64(i % 3), Started: now.Add(-time.Duration(i) * time.Minute)})
	}
	if n > 0 {
		list.Rows[0].Name, list.Rows[0].Kind = nasty, nasty
	}
	list.Matching, list.All, list.Nodes = n, n+8, []banyan.Atom{"a@host", "b@host"}
	list.Silent = []ops.Failure{{Node: "b@host", Why: "it gives no answer in time"}}
	a := ops.Node{Name: "a@host", State: "up", Reach: "reachable", Processes: n + 8, Queue: n, In: 12.5 * float64(n), Memory: 31 << 20, Runnable: 1}
	a.Waits = &ops.Waits{Ready: n, Longest: time.Duration(n) * time.Millisecond}
	b := ops.Node{Name: "b@host", State: "up", Reach: "suspect", Silent: "it gives no answer in time", Processes: -1, Queue: -1, In: -1, Memory: -1, Runnable: -1, Crashed: -1}
	v.Nodes = []ops.Node{a, b}
	v.Verdict = ops.Health{Nodes: v.Nodes, Readiness: []ops.Readiness{{Node: a.Name}}}.Verdict()
	first := list.Rows[:min(5, len(list.Rows))]
	v.Queues, v.Busiest, v.Restarted = first, first, first
	if n > 0 {
		v.Alarms = []sysmon.Alarm{{Kind: sysmon.LongQueue, Node: "a@host", On: nasty, PID: pid(0), Text: nasty, Advice: "Look.", Since: now.Add(-time.Minute), Evidence: nasty}}
		v.Events = []sysmon.Event{{At: now, Node: "a@host", What: sysmon.Crash, On: nasty, Text: nasty}}
	}
	var branches []ops.Branch
	if n > 0 {
		branches = append(branches, ops.Branch{Name: "shop", PID: pid(500), Supervisor: true, Strategy: "one_for_one", Children: n, LeftOut: max(0, n-50), Recent: 1, Intensity: 3, Period: 5 * time.Second})
		for i := range min(n, 50) {
			branches = append(branches, ops.Branch{Depth: 1, Name: list.Rows[i].Name, PID: pid(i), Kind: "*shop.Cart", Restarts: list.Rows[i].Restarts, Started: list.Rows[i].Started})
		}
	}
	trees.Nodes = []nodeTree{{Node: "a@host", Others: 2, Below: nest("", branches)}, {Node: "b@host", Silent: "it gives no answer in time"}}
	return v, list, trees
}

// The pages and their JSON at three sizes. Users' text in them is text.
func TestGolden(t *testing.T) {
	zone := time.Local
	time.Local = time.UTC
	defer func() { time.Local = zone }()
	synctest.Test(t, func(t *testing.T) { // time stands still
		for _, n := range []int{0, 12, 10_000} {
			v, list, trees := sample(n)
			for path, data := range map[string]any{"": v, "processes": list, "tree": trees} {
				for _, p := range pages {
					if p.path != path {
						continue
					}
					m := p.render(input{Data: data, Who: visitor{"Ann", Operator}, Query: url.Values{}}, "main", http.StatusOK)
					if m.code != http.StatusOK {
						t.Fatal(m.body)
					}
					if strings.Contains(string(m.body), "<script") || strings.ContainsAny(string(m.body), "\x1b\u202e") {
						t.Errorf("%s has users' text that is more than text", p.template())
					}
					compare(t, fmt.Sprintf("%s-%d.html", p.template(), n), []byte(m.body))
					b, err := ops.JSON(data)
					if err != nil {
						t.Fatal(err)
					}
					compare(t, fmt.Sprintf("%s-%d.json", p.template(), n), b)
				}
			}
		}
	})
}

func compare(t *testing.T, name string, got []byte) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(file, got, 0o666); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(want) != string(got) {
		t.Errorf("%s is not what it was. If that is meant, run go test ./observer -update and look at the difference.", file)
	}
}
