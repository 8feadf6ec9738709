// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/metrics"
	"github.com/banyan-go/banyan/place"
)

type mailroom struct {
	Sent int
	jobs map[string]*place.Job[string] `place:"-"`
}

type addJob struct{ Name, Arg string }

func (m addJob) Call(r *mailroom, self *banyan.Self) (bool, error) {
	return true, r.jobs[m.Name].Add(self, m.Arg)
}

func init() { banyan.RegisterCall[addJob]("%test_add_job") }

func TestDeadLetters(t *testing.T) {
	needs.Time(t)
	const name = "a@127.0.0.1"
	k := newTestCluster(t, name)
	want := func(code int, text string, args ...string) string {
		t.Helper()
		out, got, err := k.run(append(append([]string{"dead"}, args...), "--node", name)...)
		if err != nil {
			out += err.Error()
		}
		if got != code || !strings.Contains(out, text) || strings.Contains(out, "\x1b") {
			t.Fatalf("dead %q: exit code %d, want %d and %q:\n%s", args, got, code, text, out)
		}
		return out
	}
	list := func(args ...string) (letters []letterJSON) {
		t.Helper()
		if err := json.Unmarshal([]byte(want(0, "[", append([]string{"ls", "--json"}, args...)...)), &letters); err != nil {
			t.Fatal(err)
		}
		return letters
	}
	eventually := func(what string, ok func() bool) {
		t.Helper()
		for end := time.Now().Add(20 * time.Second); !ok(); time.Sleep(10 * time.Millisecond) { //lint:sleep polls the command
			if time.Now().After(end) {
				t.Fatal("timed out waiting for", what)
			}
		}
	}
	want(exitNotFound, "place.Start", "ls")

	ctx := k.nodes[name].Context(t.Context())
	d, err := db.Start(ctx, k.nodes[name], db.Options{Expect: []banyan.Atom{name}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	var fixed atomic.Bool
	run := func(context.Context, string) error {
		if fixed.Load() {
			return nil
		}
		return errors.New("refused\x1b[2J\n" + strings.Repeat("x", narrowError) + " end")
	}
	jobs := map[string]*place.Job[string]{}
	for _, job := range []string{"mail", "fax"} {
		jobs[job] = place.Jobs(job, run, place.MaxAttempts(1))
	}
	newRoom := func(context.Context, *banyan.Self) (*mailroom, error) { return &mailroom{jobs: jobs}, nil }
	rooms := place.Entities("room", newRoom, place.Transactional(), place.Shards(2))
	p, err := place.Start(ctx, k.c[name], d, rooms)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	for i, job := range []string{"mail", "mail", "mail", "fax", "fax", "fax"} {
		if _, err := banyan.Call(ctx, rooms.Of("hall\x1b[2J"), addJob{job, "ann"}); err != nil {
			t.Fatal(err)
		}
		eventually("a dead letter", func() bool { return len(list()) == i+1 })
	}

	all := list()
	if l := all[0]; l.Name != "mail" || all[3].Name != "fax" || l.Attempts != 1 || l.Payload != `"ann"` || l.Failed.IsZero() {
		t.Errorf("list = %+v", all)
	}
	if out := want(0, "x...", "ls"); strings.Count(out, "\n") != 7 {
		t.Errorf("want a heading and a line for each dead letter:\n%s", out)
	}
	want(0, `end"  "ann"`, "ls", "-o", "wide")
	want(0, all[0].ID+"\n", "ls", "-o", "name")
	for _, args := range [][]string{
		{}, {"retry"}, {"retry", "--all", all[0].ID}, {"retry", "--name", "mail", all[0].ID}, {"discard", "--all"},
		{"discard", "--all", "--name", "fax"}, {"discard", "--all", "--confirm", "--name", ""}, {"ls", "-o", "xml"},
		{"discard", "--all", "--confirm", "--from", ""}, {"discard", "--all", "--confirm", "--error", " "},
		{"discard", "--error", "refused"}, {"discard", "--from", "room", all[0].ID},
	} {
		want(exitUsage, "", args...)
	}
	want(exitNotFound, "no such dead letter", "retry", "nonsense\x1b[2J")
	want(0, "no dead letters match", "retry", "--all", "--name", "telex")
	want(0, "no dead letters match", "discard", "--all", "--confirm", "--name", "mail", "--from", "room:attic")
	want(0, "no dead letters match", "discard", "--all", "--confirm", "--from", "room", "--error", "timeout")
	if n := len(list("--from", "room", "--error", "refused", "--name", "fax")); n != 3 {
		t.Errorf("%d dead letters match all three filters, want 3", n)
	}
	if n := len(list()); n != 6 {
		t.Fatalf("%d dead letters after commands that were refused, want 6", n)
	}

	want(0, "retried", "retry", "--all", "--name", "fax") // they fail again
	eventually("the retried jobs to return", func() bool { return len(list("--name", "fax")) == 3 })
	fixed.Store(true)
	want(0, `"result": "retried"`, "retry", all[0].ID, "--json")
	want(exitNotFound, "discarded  "+all[1].ID, "discard", all[0].ID, all[1].ID)
	want(0, "discarded", "discard", "--all", "--name", "fax", "--confirm")
	if left := list(); len(left) != 1 || left[0].ID != all[2].ID {
		t.Errorf("left = %+v, want only %s", left, all[2].ID)
	}

	scrape := metrics.Handler(k.nodes[name], metrics.Options{})
	for _, line := range []string{"banyan_dead_letters 1", `banyan_outbox_completed_total{type="job"} 1`, "banyan_outbox_failures_total 9"} {
		eventually(line, func() bool {
			w := httptest.NewRecorder()
			scrape.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
			return strings.Contains(w.Body.String(), "\n"+line+"\n")
		})
	}
	if stats, err := ops.PlaceAt(name).Outbox(ctx); err != nil || stats.Ran != 1 {
		t.Errorf("Outbox = %+v, %v; want one job that ran", stats, err)
	}
}
