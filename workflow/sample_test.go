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
	"sync/atomic"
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
			return 0, place.NotNow(errors.New(workflow.StepID(ctx)), 30*time.Second)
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
		err = errors.Join(err, w.steps(r, "a"))
		if err != nil {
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
			_, err := workflow.Step(r, "b", w.do, how, workflow.Undo(func(ctx context.Context, run, _ string, _ *string) error {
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
		backUpTo(t, c, dir)
	}, flow, defineSum(), wallets)
}

func backUpTo(t *testing.T, c *servicetest.Cluster, dir string) {
	point := backupset.Point{Service: "sample", Time: time.Now(), Chain: "0123abcd"}
	backUp := func(w io.Writer) error { return c.Service(0).DB.Backup(c.On(0), w) }
	_, err := backupset.Put(c.On(0), backupset.Dir(dir), point, backUp)
	must(t, err)
}

const repairsDir = "testdata/repairs"

var writeRepairs = flag.String("write-repairs", "", "write a backup like "+repairsDir+" to this directory")

// TestStoredRepairsContinue restores a Select, a wait under WithoutCancel, an early cancellation, a continued
// run, and a settlement whose job has not run.
func TestStoredRepairsContinue(t *testing.T) {
	needs.Time(t)
	var w world
	lost := func(context.Context, int) (int, error) { return 0, place.Temporary(errBroke) }
	flow := workflow.Define("repairs", func(r *workflow.Run, how string) (n int, err error) {
		switch how {
		case "continued":
			return 0, workflow.Continue(r, "select")
		case "select":
			_, err = workflow.Select(r, "s", 0, workflow.Signal[bool]("other").Into(nil), number.Into(&n))
			return n, err
		case "shielded":
			return 2, workflow.Sleep(r.WithoutCancel(), "rest", 30*time.Second)
		}
		return workflow.Step(r, "s", lost, 0, workflow.MaxAttempts(1), workflow.Undo(func(ctx context.Context, _ int, _ string, _ *int) error {
			return w.undo(ctx, "s", "", nil)
		}))
	})
	if *writeRepairs != "" {
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			for _, id := range []string{"continued", "shielded", "settled"} {
				must(t, flow.Start(ctx, id, id))
			}
			doInTurn(t, c, func(self *banyan.Self) error { return flow.Of("early").Cancel(self) })
			c.Pass(time.Second)
			must(t, place.At("n0@sim").PauseJobs(ctx, "workflow/repairs"))
			must(t, flow.Of("shielded").Cancel(ctx), flow.Of("settled").Settle(ctx, "s", true, []byte("3")))
			backUpTo(t, c, *writeRepairs)
		}, flow, wallets)
	}
	servicetest.Rehearse(t, repairsDir, 61*time.Second, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		must(t, number.Send(ctx, flow.Of("continued"), 1), flow.Start(ctx, "early", "select"))
		for i, id := range []string{"continued", "shielded", "settled"} {
			expectResult(t, ctx, flow, id, i+1, nil)
		}
		expectResult(t, ctx, flow, "early", 0, workflow.ErrCanceled)
		w.expect(t, "")
	}, []any{flow, wallets})
}

const sagasDir = "testdata/sagas"

var writeSagas = flag.String("write-sagas", "", "write a backup like "+sagasDir+" to this directory")

// TestStoredSagasContinue restores failed steps that their runs have passed without an undo, a signal in an outbox, and
// former children. In a rehearsal, a wait times out although the cluster has been restored.
func TestStoredSagasContinue(t *testing.T) {
	needs.Time(t)
	var w world
	refused := func(context.Context, string) (int, error) { return 0, place.Permanent(errBroke) }
	void := func(ctx context.Context, what, _ string) error { return w.undo(ctx, what, "", nil) }
	child := defineSum()
	flow := workflow.Define("approval", func(r *workflow.Run, first bool) (int, error) {
		if first {
			_, err := workflow.Child(r, "child", child, 0)
			return 0, errors.Join(err, workflow.Continue(r, false))
		}
		_, _ = workflow.Step(r, "charge", refused, r.ID(), workflow.UndoByID(void)) // it fails
		return workflow.Await(r, number, 10*time.Second)
	})
	if *writeSagas != "" {
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			must(t, flow.Start(c.On(0), "approved", true), flow.Start(c.On(0), "forgotten", false))
			c.Pass(time.Second)
			must(t, place.At("").PauseJobs(c.On(0), place.AllWork))
			approve{ID: "approved"}.send(t, c)
			c.Pass(20 * time.Second)
			backUpTo(t, c, *writeSagas)
		}, flow, child, wallets)
	}
	servicetest.Rehearse(t, sagasDir, 61*time.Second, func(c *servicetest.Cluster) {
		expectResult(t, c.On(0), flow, "approved", 7, nil)
		expectResult(t, c.On(0), flow, "forgotten", 0, workflow.ErrTimeout)
		w.expect(t, "-forgotten")
		expectRuns(t, c, 3)
		must(t, flow.Of("approved").Delete(c.On(0)))
		expectRuns(t, c, 1)
	}, []any{flow, child, wallets})
}

const undosDir = "testdata/undos"

var writeUndos = flag.String("write-undos", "", "write a backup like "+undosDir+" to this directory")

// TestStoredUndosContinue restores a failed step whose undo is waiting, and the fingerprint of the run's input.
func TestStoredUndosContinue(t *testing.T) {
	needs.Time(t)
	var w world
	var restored atomic.Bool
	refused := func(context.Context, string) (string, error) { return "", place.Permanent(errBroke) }
	void := func(ctx context.Context, what, id string, result *string) error {
		if !restored.Load() {
			return place.NotNow(errBroke, 30*time.Second)
		}
		return w.undo(ctx, what, id, result)
	}
	flow := workflow.Define("fallback", func(r *workflow.Run, cents int) (int, error) {
		_, _ = workflow.Step(r, "charge", refused, "charge", workflow.Undo(void))
		return cents, w.steps(r, "elsewhere")
	})
	if *writeUndos != "" {
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			must(t, flow.Start(c.On(0), "a", 250))
			expectStatus(t, c, flow.Of("a"), workflow.Waiting, "")
			backUpTo(t, c, *writeUndos)
		}, flow)
	}
	restored.Store(true)
	servicetest.Rehearse(t, undosDir, 61*time.Second, func(c *servicetest.Cluster) {
		must(t, flow.Start(c.On(0), "a", 250))
		is(t, flow.Start(c.On(0), "a", 999), place.ErrKeyReused)
		expectResult(t, c.On(0), flow, "a", 250, nil)
		w.expect(t, "-charge elsewhere")
	}, []any{flow})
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
	}, []any{flow, defineSum(), wallets})
}

func TestRehearseFindsParkedRun(t *testing.T) {
	needs.Time(t)
	expectFailure(t, func() {
		next := workflow.Define("sample", func(r *workflow.Run, _ string) (int, error) {
			return 0, workflow.Sleep(r, "bonus", 0)
		})
		servicetest.Rehearse(t, sampleDir, time.Hour, nil, []any{next, defineSum(), wallets})
	}, "the rehearsal failed", "workflow run parked", "sample/sleeping")
}

// runInChild runs the test again in a child process, and returns its output and exit code. In that process it calls f
// instead, and isChild is true.
func runInChild(t *testing.T, f func(), flags ...string) (out string, code int, isChild bool) {
	t.Helper()
	const variable = "WORKFLOW_TEST_CHILD"
	if os.Getenv(variable) != "" {
		f()
		return "", 0, true
	}
	child := exec.CommandContext(t.Context(), os.Args[0], append(flags, "-test.run=^"+t.Name()+"$", "-test.timeout=10m")...)
	child.Env = append(os.Environ(), variable+"=1")
	output, err := child.CombinedOutput()
	if child.ProcessState == nil {
		t.Fatal(err)
	}
	return string(output), child.ProcessState.ExitCode(), false
}

// expectFailure runs f in a child process, where it must fail the test with all of the given texts.
func expectFailure(t *testing.T, f func(), texts ...string) {
	t.Helper()
	out, code, isChild := runInChild(t, f)
	if isChild {
		return
	}
	for _, text := range texts {
		if code != 1 || !strings.Contains(out, text) {
			t.Fatalf("want a failure with %q, got exit code %d:\n%s", text, code, out)
		}
	}
}
