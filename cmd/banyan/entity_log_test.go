// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/metrics"
	"github.com/banyan-go/banyan/place"
)

type diary struct{ Mail, Text string }

var diaryDays = place.Log[string]("days")

type writeDiary struct {
	Mail, Text string
	Days       int
}

func (m writeDiary) Call(d *diary, self *banyan.Self) (_ bool, err error) {
	d.Mail, d.Text = m.Mail, m.Text
	for i := range m.Days {
		err = errors.Join(err, diaryDays.Append(self, fmt.Sprintf("day %04d\x1b[2J", i)))
	}
	return true, err
}

func init() { banyan.RegisterCall[writeDiary]("") }

// hookedBuffer calls a function before each write.
type hookedBuffer struct {
	text   bytes.Buffer
	before func()
}

func (b *hookedBuffer) Write(p []byte) (int, error) { b.before(); return b.text.Write(p) }

// Node a has the entities. Node b stands in for a node of another version.
func TestEntityLogCommands(t *testing.T) {
	needs.Time(t)
	const a, b = "a@127.0.0.1", "b@127.0.0.1"
	k := newTestCluster(t, a, b)
	spawnTill(t, k.nodes[b], "banyan_place") // it understands none of the calls
	run := func(node string, args ...string) (string, int) {
		out, code, err := k.run(slices.Concat([]string{"entity"}, args, []string{"--node", node})...)
		if err != nil {
			out += err.Error()
		}
		return out, code
	}
	want := func(code int, text string, args ...string) string {
		t.Helper()
		out, got := run(a, args...)
		if got != code || !strings.Contains(out, text) || strings.Contains(out, "\x1b") {
			t.Fatalf("entity %q: exit code %d, want %d and %q:\n%.2000s", args, got, code, text, out)
		}
		return out
	}
	await := func(code int, text string, args ...string) {
		t.Helper()
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) { //lint:sleep polls the command
			if out, _ := run(a, args...); strings.Contains(out, text) {
				break
			}
		}
		want(code, text, args...)
	}

	ctx := k.nodes[a].Context(t.Context())
	d, err := db.Start(ctx, k.nodes[a], db.Options{Expect: []banyan.Atom{a}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	newDiary := func(context.Context, *banyan.Self) (*diary, error) { return &diary{}, nil }
	diaries := place.Entities("diary", newDiary, place.Transactional(), place.Shards(2), diaryDays)
	p, err := place.Start(ctx, k.c[a], d, diaries,
		place.Entities("plain", newDiary, place.Transactional(), place.Shards(1)),
		place.Entities("double", newDiary, place.Transactional(), place.Shards(1), place.Log[int]("in"), place.Log[int]("out")),
		diaryDays.Consume("audit", func(context.Context, []place.Logged[string]) error { return errors.New("busy\x1b[2J") }))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { p.Close() }()
	long := strings.Repeat("é", 100_000) // an export of all takes several pieces
	for key, m := range map[string]writeDiary{"ann": {"same", "", 1100}, "bob": {"same", "", 0},
		"c": {"c", long, 0}, "d": {"d", long, 0}, "e": {"e", long, 0}, "f": {"f", long, 0}} {
		if _, err := banyan.Call(ctx, diaries.Of(key), m); err != nil {
			t.Fatal(err)
		}
	}

	days := func(args ...string) []string {
		t.Helper()
		return regexp.MustCompile(`day \d+`).FindAllString(want(0, "", append([]string{"log"}, args...)...), -1)
	}
	if got := days("diary/ann"); len(got) != 50 || got[0] != "day 1099" {
		t.Errorf("first page = %q", got)
	}
	cursor := strings.Fields(want(0, "", "log", "diary", "ann", "-n=2", "-o", "name"))[1]
	if got := days("diary", "ann", "days", "-n=1", "--cursor", cursor, "--json"); !slices.Equal(got, []string{"day 1097"}) {
		t.Errorf("second page = %q", got)
	}
	for n, count := range map[string]int{"0": 1100, "1001": 1001} {
		if got := days("diary", "ann", "--oldest-first", "-n", n, "-o", "jsonl"); len(got) != count || !slices.IsSorted(got) {
			t.Errorf("-n %s lists %d entries, want %d in order", n, len(got), count)
		}
	}
	want(0, "[]", "log", "diary", "nobody", "--json")
	want(exitUsage, "invalid --cursor", "log", "diary", "ann", "--cursor", "x")
	want(exitUsage, "in, out", "log", "double", "ann")
	want(exitUsage, "", "log", "diary")
	want(exitNotFound, "has no logs", "log", "plain", "ann")
	want(exitNotFound, `["days"]`, "log", "diary", "ann", "nights")

	await(exitPartial, "busy", "consumers")
	want(exitPartial, b+": the node runs another version", "consumers")
	want(exitPartial, `"node": "`+a, "consumers", "--json")
	w := httptest.NewRecorder()
	metrics.Handler(k.nodes[a], metrics.Options{}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if !strings.Contains(w.Body.String(), `banyan_consumer_lag_seconds{consumer="audit",kind="diary",log="days"} `) {
		t.Error("the metrics lack the lag")
	}

	file := filepath.Join(t.TempDir(), "diaries.jsonl")
	want(0, "", "export", "diary", file, "--snapshot")
	want(exitNotFound, "was not written", "export", "dairy", file, "--snapshot")
	want(exitNotFound, failedExportLine, "export", "dairy", "--snapshot")
	want(exitUsage, "", "export", "diary", "--snapshot", "--prefix", "a")
	if text, err := os.ReadFile(file); err != nil || bytes.Count(text, []byte("\n")) != 6 || bytes.Count(text, []byte(long)) != 4 {
		t.Errorf("the export has %d bytes, and is incomplete: %v", len(text), err)
	}
	want(0, "", "import", "plain", file)

	for _, args := range [][]string{{"log", "diary", "ann"}, {"duplicates", "diary"}, {"export", "diary", "--snapshot"}} {
		if out, code := run(b, args...); code != exitFailed || !strings.Contains(out, "runs another version") {
			t.Errorf("entity %q on a node of another version: exit code %d:\n%s", args, code, out)
		}
	}
	if _, silent := (ops.Places{b}).Consumers(k.nodes[a].Context(ctx)); len(silent) != 1 {
		t.Errorf("want the node of another version as silent, got %v", silent)
	}
	want(0, "[]", "duplicates", "diary", "--json")

	// The node stops during an export.
	var c cobra.Command
	out := &hookedBuffer{before: func() { p.Close() }}
	c.SetOut(out)
	client := &kindClient{kind: "diary", nodes: []banyan.Atom{a}, timeout: time.Minute, log: newProgressLog(io.Discard)}
	if err := exportSnapshot(ctx, &c, client, "-"); err == nil || !strings.HasSuffix(out.text.String(), "}\n"+failedExportLine) {
		t.Errorf("a broken export looks complete: %v", err)
	}

	byMail := place.Unique("mail", func(d *diary) (string, bool) { return d.Mail, true })
	p, err = place.Start(ctx, k.c[a], d, place.Entities("diary", newDiary, place.Transactional(), place.Shards(2), diaryDays, byMail))
	if err != nil {
		t.Fatal(err)
	}
	await(0, `{"index":"mail","value":"same","key":"bob"}`, "duplicates", "diary", "-o", "jsonl")
	want(0, "mail   same   ann", "duplicates", "diary")
}
