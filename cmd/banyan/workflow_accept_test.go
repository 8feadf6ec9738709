// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/workflow"
)

const acceptNode = "a@127.0.0.1"

// acceptCluster has one node with a database.
type acceptCluster struct {
	*testCluster
	ctx context.Context
	db  *db.DB
}

func newAcceptCluster(t *testing.T) acceptCluster {
	k := acceptCluster{testCluster: newTestCluster(t, acceptNode)}
	ctx, cancel := context.WithTimeout(k.nodes[acceptNode].Context(t.Context()), 3*time.Minute)
	t.Cleanup(cancel)
	d, err := db.Start(ctx, k.nodes[acceptNode], db.Options{Expect: []banyan.Atom{acceptNode}})
	k.must(err)
	t.Cleanup(func() { d.Close() })
	k.ctx = ctx
	k.db = d
	return k
}

func (k acceptCluster) must(err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

func (k acceptCluster) serve(flow place.Placed) {
	node := k.nodes[acceptNode]
	nodelocal.Set(node, &placehook.FewShards{})
	p, err := place.Start(k.ctx, k.c[acceptNode], k.db, flow)
	k.must(err)
	k.t.Cleanup(p.Close)
	for {
		if _, _, err := workflow.List(k.ctx, "", "", 1); !errors.Is(err, place.ErrIndexIncomplete) || k.ctx.Err() != nil {
			return
		}
		time.Sleep(10 * time.Millisecond) //lint:sleep polls the index
	}
}

func (k acceptCluster) expect(code int, text string, args ...string) {
	k.t.Helper()
	out, got, err := k.run(append(args, "--node", acceptNode)...)
	if err != nil {
		out += err.Error()
	}
	k.t.Logf("%q:\n%s", args, out)
	if got != code || !strings.Contains(out, text) {
		k.t.Fatalf("exit code %d, want %d and %q", got, code, text)
	}
}

func (k acceptCluster) awaitStatus(run workflow.Ref, status workflow.Status) {
	k.t.Helper()
	for info, err := range run.Watch(k.ctx) {
		k.must(err)
		if info.Status == status {
			return
		}
	}
	k.t.Fatalf("run %s is not %s", run, status)
}

func TestAcceptTimeoutsCommand(t *testing.T) {
	needs.Time(t)
	const proceed workflow.Signal[int] = "proceed"
	refund := workflow.Undo(func(context.Context, int, string, *int) error { return nil })
	order := workflow.Define("restored_order", func(r *workflow.Run, n int) (int, error) {
		if _, err := workflow.Step(r, "charge", func(context.Context, int) (int, error) { return 1, nil }, n, refund); err != nil {
			return 0, err
		}
		if _, err := workflow.Await(r, proceed, time.Hour); err != nil {
			return 0, err
		}
		return workflow.Await[int](r, "approval", time.Millisecond)
	})
	parked, later := order.Of("parked"), order.Of("later")

	original := newAcceptCluster(t)
	original.serve(order)
	for _, run := range []workflow.Ref{parked, later} {
		original.must(order.Start(original.ctx, run.ID, 0))
		original.awaitStatus(run, workflow.Waiting)
	}
	original.expect(exitFailed, "was not restored", "workflow", "accept-timeouts", "--confirm")
	var backup bytes.Buffer
	original.must(original.db.Backup(original.ctx, &backup))
	file := filepath.Join(t.TempDir(), "shop.backup")
	original.must(os.WriteFile(file, backup.Bytes(), 0o600))

	k := newAcceptCluster(t)
	k.expect(0, "banyan workflow accept-timeouts", "db", "restore", file, "--paused=false")
	k.serve(order)
	k.must(proceed.Send(k.ctx, parked, 0))
	k.awaitStatus(parked, workflow.Parked)
	k.expect(0, "banyan workflow accept-timeouts", "workflow", "get", parked.String())
	k.expect(exitUsage, "add --confirm", "workflow", "accept-timeouts")
	k.expect(exitUsage, "", "workflow", "accept-timeouts", parked.String(), "--confirm")
	k.expect(0, `"continued": 1`, "workflow", "accept-timeouts", "--confirm", "--json")
	k.awaitStatus(parked, workflow.Failed)
	k.must(proceed.Send(k.ctx, later, 0))
	k.awaitStatus(later, workflow.Failed)
	k.expect(0, "Z  0\n", "workflow", "accept-timeouts", "--confirm")
	if r := k.awaitAudit("--node", acceptNode, "--action", "workflow accept-timeouts"); r.User != localUser() || r.Result != "ok" {
		t.Errorf("it is recorded as %+v", r)
	}
}

func TestWorkflowCommandOnAnotherVersion(t *testing.T) {
	type otherServer struct{} // it knows no request
	k := newAcceptCluster(t)
	start := func(context.Context, *banyan.Self) (*otherServer, error) { return &otherServer{}, nil }
	worker := supervisor.Worker("server", start, supervisor.With(banyan.Name("banyan_workflows")))
	_, err := supervisor.New("workflows", supervisor.OneForOne, worker).Start(k.nodes[acceptNode])
	k.must(err)
	k.expect(exitFailed, "runs another version", "workflow", "accept-timeouts", "--confirm")
}
