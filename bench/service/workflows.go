// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/banyan-go/banyan/workflow"
)

// workflowsVariable is set for the servers of the workflow rows. Other servers run no workflow engine.
const workflowsVariable = "BENCH_WORKFLOWS"

func workflowsEnabled() bool { return os.Getenv(workflowsVariable) != "" }

// On both sides, a workflow passes its input through one addOne step for each of these names.
var stepNames = [...]string{"first", "second", "third"}

func addOne(_ context.Context, n int64) (int64, error) { return n + 1, nil }

// workflowInput depends on the id, so that the client can detect the result of another run.
func workflowInput(id string) int64 { return int64(crc32.ChecksumIEEE([]byte(id))) }

// requestWorkflow sends opWorkflow or opWorkflowResult, and checks the result.
func requestWorkflow(c *client, op operation, id string) error {
	got, err := c.do(op, id)
	if err != nil {
		return fmt.Errorf("%s%s: %w", op, id, err)
	}
	if want := workflowInput(id) + int64(len(stepNames)); got != want {
		return fmt.Errorf("%s%s: wrong result %d, want %d", op, id, got, want)
	}
	return nil
}

// defineWorkflow returns the workflow of the banyan side and its operations.
func defineWorkflow() (*workflow.Workflow[int64, int64], map[operation]counterFunc) {
	w := workflow.Define("steps", func(r *workflow.Run, n int64) (_ int64, err error) {
		for _, name := range stepNames {
			n, err = workflow.Step(r, name, addOne, n)
			if err != nil {
				return 0, err
			}
		}
		return n, nil
	})
	return w, map[operation]counterFunc{
		opWorkflow: func(ctx context.Context, id string) (int64, error) {
			if err := w.Start(ctx, id, workflowInput(id)); err != nil {
				return 0, err
			}
			return w.Wait(ctx, id)
		},
		opWorkflowResult: w.Wait,
	}
}
