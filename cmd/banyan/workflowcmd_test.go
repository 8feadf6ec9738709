// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// Only node a has workflows, and the command connects to b.
func TestWorkflowCommands(t *testing.T) {
	needs.Time(t)
	const a, b = "a@127.0.0.1", "b@127.0.0.1"
	k := newTestCluster(t, a, b)
	want := func(code int, text string, args ...string) string {
		t.Helper()
		out, got, err := k.run(slices.Concat([]string{"workflow"}, args, []string{"--node", b})...)
		if err != nil {
			out += err.Error()
		}
		t.Logf("%q:\n%s", args, out)
		if got != code || !strings.Contains(out, text) || strings.Contains(out, "\x1b") {
			t.Errorf("exit code %d, want %d and %q", got, code, text)
		}
		return out
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	want(exitNotFound, "no node has workflows", "ls")

	var fixed atomic.Bool
	refund := workflow.Undo(func(context.Context, int, string, *int) error {
		if fixed.Load() {
			return nil
		}
		return place.Permanent(errors.New("bank closed\x1b[2J"))
	})
	order := workflow.Define("order", func(r *workflow.Run, n int) (int, error) {
		if _, err := workflow.Step(r, "charge", func(context.Context, int) (int, error) { return 1, nil }, n, refund); err != nil {
			return 0, err
		}
		return workflow.Await[int](r, "approval", time.Hour)
	})
	ctx, cancel := context.WithTimeout(k.nodes[a].Context(t.Context()), 3*time.Minute)
	defer cancel()
	d, err := db.Start(ctx, k.nodes[a], db.Options{Expect: []banyan.Atom{a}})
	check(err)
	defer d.Close()
	nodelocal.Set(k.nodes[a], &placehook.FewShards{})
	p, err := place.Start(ctx, k.c[a], d, order)
	check(err)
	defer p.Close()
	await := func(id string, status workflow.Status) {
		t.Helper()
		for info, err := range order.Of(id).Watch(ctx) {
			check(err)
			if info.Status == status {
				return
			}
		}
		t.Fatalf("run %s is not %s", id, status)
	}
	for _, id := range []string{"1", "2/x", "3"} {
		check(order.Start(ctx, id, 0))
		await(id, workflow.Waiting)
	}
	for {
		if _, _, err := workflow.Find(ctx, workflow.Filter{}, "", 1); !errors.Is(err, place.ErrIndexIncomplete) || ctx.Err() != nil {
			break
		}
		time.Sleep(10 * time.Millisecond) //lint:sleep polls the index
	}

	want(exitNotFound, "canceling  order/2/x", "cancel", "order/1", "order/none", "order/2/x")
	await("1", workflow.Parked)
	await("2/x", workflow.Parked)
	want(0, "order/2/x\norder/1\norder/3\n", "ls", "-o", "name")
	want(0, "approval", "ls")
	want(0, "bank closed", "ls")
	check(place.At(a).PauseJobs(ctx, place.AllWork))
	want(0, "waiting (paused)", "ls")
	check(place.At(a).ResumeJobs(ctx, place.AllWork))
	want(0, "[]", "ls", "--status", "failed", "--json")
	if out := want(0, "order/1", "ls", "-n", "2"); strings.Contains(out, "order/3") {
		t.Error("-n is ignored")
	}
	want(0, "order/2/x\n", "ls", "--workflow", "order", "--status", "parked", "--prefix", "2/", "-o", "name")
	want(0, "[]", "ls", "--workflow", "orders", "--json")
	want(0, "[]", "ls", "--prefix", "4", "--children", "--json")
	want(0, "bank closed", "get", "order/1")
	check(workflow.Signal[string]("note").Send(ctx, order.Of("3"), "secret\x1b[2J\u009b<b>"))
	for _, format := range []string{"table", "wide", "json", "jsonl"} {
		if out := want(0, "order/3", "get", "order/3", "-o", format); strings.Contains(out, "secret") {
			t.Error("the values are shown without --values")
		}
		want(0, "secret", "get", "order/3", "--values", "-o", format)
	}
	want(0, "Input: 0\nInput of charge: 0\nResult of charge: 1\nSignal note, unread: \"secret\\u001b[2J\ufffd<b>\"\n",
		"get", "order/3", "--values")
	want(0, `"due": "`, "get", "order/3", "--json")
	want(exitNotFound, "no such run", "get", "order/none")
	want(0, "abandoned", "abandon", "order/2/x", "--confirm")
	await("2/x", workflow.Canceled)
	want(exitFailed, "cancel or abandon it first", "delete", "order/3", "--confirm")
	want(0, "canceling", "compensate", "order/3")
	await("3", workflow.Parked)
	want(0, "parked (canceled)", "get", "order/3")
	want(exitFailed, `no step "chrage"`, "settle", "order/3", "chrage", "--done")
	want(exitFailed, "that is done", "settle", "order/3", "charge", "--not-done")
	want(0, "settled", "settle", "order/3", "charge (undo)", "--done")
	await("3", workflow.Canceled)
	want(0, "deleted", "delete", "order/3", "--confirm")
	want(exitNotFound, "no such run", "delete", "order/3", "--confirm")
	fixed.Store(true)
	want(0, "retrying", "retry", "order/1")
	await("1", workflow.Canceled)
	want(exitFailed, "already finished", "retry", "order/2/x")
	for _, args := range [][]string{{}, {"get"}, {"get", "order"}, {"cancel", "order/3", "/"}, {"abandon", "order/3"}, {"ls", "--status="}, {"ls", "-n=-1"},
		{"ls", "--workflow="}, {"ls", "--prefix="}, {"ls", "--workflow", "order/1"}, {"delete", "order/1"}, {"settle", "order/1", "charge"}, {"settle", "order", "charge", "--done"},
		{"settle", "order/1", "charge", "--done", "--result", "text"}, {"settle", "order/1", "charge", "--not-done", "--result", "1"}} {
		want(exitUsage, "", args...)
	}
	for action, run := range map[string]string{"get": "order/3", "values": "order/3", "cancel": "order/1", "retry": "order/1", "abandon": "order/2/x"} {
		if r := k.awaitAudit("--node", a, "--action", "workflow "+action, "--object", run); r.User != localUser() || r.Result != "ok" {
			t.Errorf("%s is recorded as %+v", action, r)
		}
	}
}
