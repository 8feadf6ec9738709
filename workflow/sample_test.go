// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

const sampleDir = "testdata/runs"

var writeSample = flag.String("write-sample", "", "write a backup like "+sampleDir+" to this directory")

// sampleFlow is the workflow of the sample. Its input says where a run stops.
func sampleFlow(w *world, restored bool) *workflow.Workflow[string, int] {
	// throttled fails before the backup, and leaves its id in the stored error.
	throttled := func(ctx context.Context, run string) (int, error) {
		if !restored {
			return 0, place.RetryAfter(errors.New(workflow.StepID(ctx)), 30*time.Second)
		}
		info, err := workflow.Ref{Workflow: "sample", ID: run}.Get(ctx)
		if err == nil && info.Steps[len(info.Steps)-1].Error != workflow.StepID(ctx) {
			err = place.Permanent(errors.New("the id of the step has changed"))
		}
		return 1, err
	}
	return workflow.Define("sample", func(r *workflow.Run, how string) (int, error) {
		own := wallets.Of(how)
		_, err := workflow.Call(r, "bonus", own, add{10}, workflow.UndoCall(own, add{-3}))
		if err = errors.Join(err, w.steps(r, "a")); err != nil {
			return 0, err
		}
		switch how {
		case "sleeping":
			_ = workflow.Sleep(r, "rest", 30*time.Second) // Await also reports a cancellation
			fallthrough
		case "waiting":
			return workflow.Await(r, number, 0)
		case "parent":
			return workflow.Child(r, "child", sum, 1)
		case "retrying":
			return workflow.Step(r, "throttled", throttled, how)
		case "compensating":
			_, err := workflow.Step(r, "b", w.do, how, workflow.Undo(func(ctx context.Context, run, _ string) error {
				_, err := throttled(ctx, run)
				return err
			}))
			return 0, errors.Join(errBroke, err, w.steps(r, "c"))
		}
		return 5, nil
	})
}

func backUpSample(t *testing.T, dir string) {
	flow := sampleFlow(new(world), false)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		for id, status := range map[string]workflow.Status{
			"sleeping": workflow.Waiting, "waiting": workflow.Waiting, "parent": workflow.Waiting,
			"retrying": workflow.Waiting, "compensating": workflow.Compensating, "completed": workflow.Completed,
		} {
			must(t, flow.Start(ctx, id, id))
			expectStatus(t, c, flow.Of(id), status, "")
		}
		must(t, number.Send(ctx, flow.Of("sleeping"), 2))
		point := backupset.Point{Service: "sample", Time: time.Now(), Chain: "0123abcd"}
		backUp := func(w io.Writer) error { return c.Service(0).DB.Backup(ctx, w) }
		_, err := backupset.Put(ctx, backupset.Dir(dir), point, backUp)
		must(t, err)
	}, flow, sum, wallets)
}

func TestStoredRunsContinue(t *testing.T) {
	needs.Time(t)
	if *writeSample != "" {
		backUpSample(t, *writeSample)
	}
	var w world
	flow := sampleFlow(&w, true)
	servicetest.Rehearse(t, sampleDir, 61*time.Second, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		if list, _, err := workflow.List(ctx, workflow.Waiting, "", 10); err != nil || len(list) != 3 {
			t.Errorf("want 3 waiting runs: %+v, %v", list, err)
		}
		parent, err := flow.Of("parent").Get(ctx)
		must(t, err)
		must(t, number.Send(ctx, flow.Of("waiting"), 3), number.Send(ctx, parent.Steps[2].Child, 4))
		for i, id := range []string{"retrying", "sleeping", "waiting", "parent", "completed"} {
			expectResult(t, ctx, flow, id, i+1, nil)
		}
		expectResult(t, ctx, flow, "compensating", 0, errBroke)
		w.expect(t, "-aA")
		if cents, err := banyan.Call(ctx, wallets.Of("compensating"), add{}); cents != 7 || err != nil {
			t.Errorf("got %d cents, %v; want 7", cents, err)
		}
	}, []any{flow, sum, wallets})
}

func TestRehearseFindsParkedRun(t *testing.T) {
	needs.Time(t)
	expectFailure(t, func() {
		next := workflow.Define("sample", func(r *workflow.Run, _ string) (int, error) {
			return 0, workflow.Sleep(r, "bonus", 0)
		})
		servicetest.Rehearse(t, sampleDir, time.Hour, nil, []any{next, sum, wallets})
	}, "the rehearsal failed", "workflow run parked", "sample/sleeping")
}

// expectFailure runs f in a child process, where it must fail the test with all of the given texts.
func expectFailure(t *testing.T, f func(), texts ...string) {
	t.Helper()
	const variable = "WORKFLOW_TEST_CHILD"
	if os.Getenv(variable) != "" {
		f()
		return
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=10m")
	child.Env = append(os.Environ(), variable+"=1")
	out, err := child.CombinedOutput()
	for _, text := range texts {
		if child.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), text) {
			t.Fatalf("want a failure with %q, got %v:\n%s", text, err, out)
		}
	}
}
