// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/metrics"
	"github.com/banyan-go/banyan/place"
)

// Node a runs the jobs. Node b has not started package place, and later stands in for a node of another version.
func TestJobCommands(t *testing.T) {
	needs.Time(t)
	const a, b = "a@127.0.0.1", "b@127.0.0.1"
	k := newTestCluster(t, a, b)
	want := func(code int, text string, args ...string) string {
		t.Helper()
		out, got, err := k.run(slices.Concat([]string{"job"}, args, []string{"--node", b})...)
		if err != nil {
			out += err.Error()
		}
		if got != code || !strings.Contains(out, text) || strings.Contains(out, "\x1b") {
			t.Fatalf("job %q: exit code %d, want %d and %q:\n%s", args, got, code, text, out)
		}
		return out
	}
	awaitType := func(j jobTypeJSON) {
		t.Helper()
		for end := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) { //lint:sleep polls the command
			var types []jobTypeJSON
			if err := json.Unmarshal([]byte(want(0, "[", "ls", "--json")), &types); err != nil {
				t.Fatal(err)
			}
			if slices.ContainsFunc(types, func(got jobTypeJSON) bool { got.Oldest = 0; return got == j }) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("job types = %+v, want %+v", types, j)
			}
		}
	}
	want(0, "[]", "ls", "--json")

	ctx := k.nodes[a].Context(t.Context())
	d, err := db.Start(ctx, k.nodes[a], db.Options{Expect: []banyan.Atom{a}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	release := make(chan struct{})
	mail := place.Jobs("mail", func(ctx context.Context, _ string) error {
		select {
		case <-release:
		case <-ctx.Done():
		}
		return nil
	}, place.Concurrency(1))
	fax := place.Jobs("fax", func(context.Context, string) error { return errors.New("busy\x1b[2J") })
	newRoom := func(context.Context, *banyan.Self) (*mailroom, error) {
		return &mailroom{jobs: map[string]*place.Job[string]{"mail": mail, "fax": fax}}, nil
	}
	rooms := place.Entities("room", newRoom, place.Transactional(), place.Shards(2))
	p, err := place.Start(ctx, k.c[a], d, rooms, mail, fax)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()

	want(0, "paused  mail", "pause", "mail")
	for _, job := range []string{"fax", "mail", "mail", "mail"} {
		if _, err := banyan.Call(ctx, rooms.Of("hall\x1b[2J"), addJob{job, "ann"}); err != nil {
			t.Fatal(err)
		}
	}
	awaitType(jobTypeJSON{Name: "mail", Waiting: 3, Paused: true})
	awaitType(jobTypeJSON{Name: "fax", Retrying: 1})
	w := httptest.NewRecorder()
	metrics.Handler(k.nodes[a], metrics.Options{}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for _, line := range []string{`banyan_jobs_waiting{name="mail"} 3`, `banyan_jobs_paused{name="mail"} 1`, `banyan_jobs_paused{name="fax"} 0`} {
		if !strings.Contains(w.Body.String(), "\n"+line+"\n") {
			t.Errorf("the metrics lack %s", line)
		}
	}
	want(0, "paused", "pause", "--all")
	want(0, `"result": "resumed"`, "resume", "mail", "--json")
	want(0, "all work is paused too", "resume", "mail")
	awaitType(jobTypeJSON{Name: place.AllWork, Paused: true})
	awaitType(jobTypeJSON{Name: "mail", Waiting: 3})
	want(0, "resumed", "resume", "--all")
	awaitType(jobTypeJSON{Name: "mail", Waiting: 2, Running: 1})

	want(0, "running", "pending", "-o", "wide")
	want(0, `"node": "`+a, "pending", "--state", "running", "--json")
	for filter, n := range map[string]int{"--name=mail": 3, "--name=mail --state=waiting": 2, "--name=mail --from=room": 3,
		"--from=room:attic": 0, "--name=mail --error=busy": 0, "-n=2": 2} {
		out := want(0, "", append([]string{"pending", "-o", "jsonl"}, strings.Fields(filter)...)...)
		if got := strings.Count(out, `"id"`); got != n {
			t.Errorf("pending %s lists %d, want %d:\n%s", filter, got, n, out)
		}
	}
	for _, args := range [][]string{{}, {"pause"}, {"pause", "a", "b"}, {"pause", "a", "--all"}, {"pending", "--state", "dead"},
		{"pending", "--name", ""}, {"pending", "-n=-1"}} {
		want(exitUsage, "", args...)
	}
	want(exitNotFound, "no such job type", "pause", "telex\x1b[2J")
	t.Setenv("BANYAN_NODE", a)
	if words, _ := offered(t, slices.Concat([]string{"job", "pause"}, []string{"--epmd-port", fmt.Sprint(k.port), "--cookie-file", k.cookie}, []string{""})...); !slices.Equal(words, []string{"fax", "mail"}) {
		t.Errorf("completion = %q", words)
	}
	close(release)
	awaitType(jobTypeJSON{Name: "mail"})

	spawnTill(t, k.nodes[b], "banyan_place") // it understands none of the calls
	want(exitPartial, "mail", "ls")
	want(exitPartial, b+": the node runs another version", "pending")
	want(0, "paused", "pause", "fax")
	want(exitFailed, "runs another version", "pause", "telex")
}

// jobTypeJSON is the contract of "job ls".
type jobTypeJSON struct {
	Name     string  `json:"name"`
	Waiting  int     `json:"waiting"`
	Running  int     `json:"running"`
	Oldest   float64 `json:"oldest_seconds"`
	Paused   bool    `json:"paused"`
	Retrying int     `json:"retrying"`
}
