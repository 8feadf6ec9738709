// SPDX-License-Identifier: Apache-2.0

package metrics_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
	"github.com/banyan-go/banyan/metrics"
	"github.com/banyan-go/banyan/sysmon"
)

// twoGroups are one that is usable, and one without a quorum.
func twoGroups() []ops.GroupStatus {
	well, ill := opsfake.Group(0, 3), opsfake.Group(1, 1)
	well.Commit, ill.Applied, ill.Commit = 7, 1, 5
	return []ops.GroupStatus{well, ill}
}

func carts() *opsfake.Place {
	cart := ops.EntityFigures{Kind: "cart", Shards: 8, Awake: 5, Starts: 9, Hot: []ops.HotEntity{{Key: "secret"}}}
	return &opsfake.Place{Kinds: []ops.EntityFigures{cart}}
}

// many is a type of process for each argument.
type many[T any] struct{ _ T }

func scrape(t *testing.T, n *banyan.Node) string {
	t.Helper()
	w := httptest.NewRecorder()
	metrics.Handler(n, metrics.Options{}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if w.Code != 200 {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

func TestScrape(t *testing.T) {
	n := banyantest.Node(t)
	sysmon.Start(n)
	opsfake.Serve(t, n, ops.DatabaseFeature, opsfake.DatabaseOf(twoGroups()...))
	opsfake.Serve(t, n, ops.PlaceFeature, carts())
	for range 3 {
		if _, err := banyan.SpawnState(n, &many[int]{}); err != nil {
			t.Fatal(err)
		}
	}
	text := scrape(t, n)
	for _, want := range []string{`banyan_processes{kind="*metrics_test.many[int]"} 3`, "banyan_mailbox_messages_max 0", `banyan_alarms{kind="long queue"} 0`,
		`banyan_db_groups{state="usable"} 1`, `banyan_db_groups{state="unusable"} 1`, "banyan_db_behind_entries 4",
		`banyan_entities_awake{kind="cart"} 5`, `banyan_entity_starts_total{how="ok",kind="cart"} 9`, "go_goroutines",
		`banyan_calls_total{result="answered"} `, `banyan_calls_total{result="timeout"} 0`, `banyan_processor_wait_seconds_bucket{le="0.1"} `} {
		if !strings.Contains(text, want) {
			t.Errorf("there is no %s", want)
		}
	}
	if strings.Contains(text, "test@") || strings.Contains(text, "secret") {
		t.Error("a node's own name, a pid or a user's key is a label")
	}
}

func TestCommitsWhenReplicasMove(t *testing.T) {
	var current []ops.GroupStatus
	n := banyantest.Node(t)
	report := func(*banyan.Self) (ops.DatabaseStatus, error) { return opsfake.Status(current...), nil }
	opsfake.Serve(t, n, ops.DatabaseFeature, &opsfake.Database{Report: report})
	h := metrics.Handler(n, metrics.Options{})
	for i, groups := range [][]ops.GroupStatus{
		{{Group: 1, Commit: 100}, {Group: 2, Commit: 5000}},
		{{Group: 1, Commit: 110}},
		{{Group: 1, Commit: 120}, {Group: 3, Commit: 9000}},
		{{Group: 1, Commit: 125}, {Group: 3, Commit: 9005}},
	} {
		current = groups
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		if want := fmt.Sprintf("\nbanyan_db_commits_total %d\n", 10*i); !strings.Contains(w.Body.String(), want) {
			t.Errorf("scrape %d lacks %q", i, want)
		}
	}
}

var name = regexp.MustCompile(`banyan_[a-z_]+`)

// What the dashboard and the alerts ask for is exported, and what is exported is in docs/observing.md.
func TestDeploy(t *testing.T) {
	exported := map[string]bool{}
	for _, d := range metrics.Names() {
		exported[d] = true
	}
	used := func(file string) map[string]bool {
		b, err := os.ReadFile("../" + file)
		if err != nil {
			t.Fatal(err)
		}
		list := map[string]bool{}
		for _, n := range name.FindAllString(string(b), -1) {
			for _, part := range []string{"_bucket", "_sum", "_count"} { // of a histogram
				if whole := strings.TrimSuffix(n, part); exported[whole] {
					n = whole
				}
			}
			list[n] = true
			if !exported[n] {
				t.Errorf("%s has %s, which no node exports", file, n)
			}
		}
		if strings.HasSuffix(file, ".json") {
			var v any
			if err := json.Unmarshal(b, &v); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
		return list
	}
	used("deploy/grafana-dashboard.json")
	used("deploy/prometheus-alerts.yml")
	docs := used("docs/observing.md")
	for n := range exported {
		if !docs[n] {
			t.Errorf("docs/observing.md does not explain %s", n)
		}
	}
	if path, err := exec.LookPath("promtool"); err == nil {
		if out, err := exec.Command(path, "check", "rules", "../deploy/prometheus-alerts.yml").CombinedOutput(); err != nil {
			t.Errorf("promtool: %v\n%s", err, out)
		}
		if out, err := exec.Command(path, "test", "rules", "../deploy/prometheus-alerts-test.yml").CombinedOutput(); err != nil {
			t.Errorf("promtool: %v\n%s", err, out)
		}
	}
}

// pair is a type of process for each two arguments.
type pair[A, B any] struct {
	_ A
	_ B
}

func spawnPair[A, B any](n *banyan.Node) error {
	_, err := banyan.SpawnState(n, &pair[A, B]{})
	return err
}

// kindsWith are seven types of process.
func kindsWith[A any]() []func(*banyan.Node) error {
	return []func(*banyan.Node) error{spawnPair[A, int8], spawnPair[A, int16], spawnPair[A, int32], spawnPair[A, int64], spawnPair[A, uint8], spawnPair[A, uint16], spawnPair[A, uint32]}
}

// A scrape of 100,000 processes of 50 types, and how many series it has.
func BenchmarkScrape(b *testing.B) {
	n := banyantest.Node(b)
	kinds := slices.Concat(kindsWith[int8](), kindsWith[int16](), kindsWith[int32](), kindsWith[int64](), kindsWith[uint8](), kindsWith[uint16](), kindsWith[uint32](),
		[]func(*banyan.Node) error{spawnPair[string, string]})
	for i := range 100_000 {
		if err := kinds[i%len(kinds)](n); err != nil {
			b.Fatal(err)
		}
	}
	h, series := metrics.Handler(n, metrics.Options{}), 0
	for b.Loop() {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		if w.Code != 200 {
			b.Fatal(fmt.Sprint(w.Code))
		}
		series = strings.Count(w.Body.String(), "\n") - strings.Count(w.Body.String(), "\n#") - 1
	}
	b.ReportMetric(float64(series), "series")
}
