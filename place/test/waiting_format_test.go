// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

var writeWaitingSample = flag.String("write-waiting-sample", "", "file to which TestBackupHasWaitingWork writes its backup")

// TestBackupHasWaitingWork restores a new backup, and a sample of the stored format. Both have a job and a step that
// wait after a post, a job that waits for its deadline, and the undelivered work of a transaction.
func TestBackupHasWaitingWork(t *testing.T) {
	needs.Time(t)
	const extra workflow.Signal[int] = "extra"
	var ran events
	var online atomic.Bool
	credit := func(ctx context.Context, key string) error {
		if err := place.Post(ctx, funds.Of(key), creditCent{}); err != nil || online.Load() {
			return err
		}
		return registry.ErrOffline
	}
	crediting := place.Jobs("credit", credit)
	expiring := place.Jobs("expire", func(context.Context, string) error { return registry.ErrOffline }, place.Deadline(2*time.Minute))
	named := ran.job("named")
	flow := workflow.Define("credit", func(r *workflow.Run, key string) (int, error) {
		_, err := workflow.Step(r, "credit", func(ctx context.Context, key string) (bool, error) { return true, credit(ctx, key) }, key)
		if err != nil {
			return 0, err
		}
		return workflow.Await(r, extra, 0)
	})

	var database *db.DB
	transact := place.Jobs("transact", func(ctx context.Context, _ string) error {
		if err := place.At("").PauseJobs(ctx, place.AllWork); err != nil {
			return err
		}
		pass(time.Second)
		return database.Update(ctx, func(tx *db.Tx) error {
			return errors.Join(
				named.Enqueue(tx.Context(), "of a transaction", place.Named("n")),
				flow.Start(tx.Context(), "posted", "posted"),
				extra.Send(tx.Context(), flow.Of("posted"), 7, place.Once("k")))
		})
	})

	var backup bytes.Buffer
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		must(t, errors.Join(crediting.Enqueue(ctx, "job"), expiring.Enqueue(ctx, ""), flow.Start(ctx, "waiting", "step")))
		c.Pass(10 * time.Second)
		database = c.Service(0).DB
		must(t, transact.Enqueue(ctx, ""))
		c.Pass(10 * time.Second)
		must(t, c.Service(0).DB.Backup(ctx, &backup))
	}, funds, crediting, expiring, named, flow, transact)
	if *writeWaitingSample != "" {
		must(t, os.WriteFile(*writeWaitingSample, backup.Bytes(), 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-waiting.backup")
	must(t, err)

	online.Store(true)
	for name, backup := range map[string][]byte{"new": backup.Bytes(), "sample": sample} {
		ran = events{}
		servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			remote := place.At(banyan.NodeOf(ctx).Name())
			must(t, remote.ResumeJobs(ctx, place.AllWork))
			pass(3 * time.Minute)
			for _, key := range []string{"job", "step", "posted"} {
				expectCents(t, ctx, key, 1)
			}
			ran.expect(t, "of a transaction")
			if got, err := flow.Wait(ctx, "posted"); got != 7 || err != nil {
				t.Errorf("%s: the run of the transaction returned %d, %v", name, got, err)
			}
			var letters []string
			for letter, err := range remote.DeadLetters(ctx) {
				must(t, err)
				letters = append(letters, letter.Name)
			}
			if fmt.Sprint(letters) != "[expire]" {
				t.Errorf("%s: got the dead letters %v, want that of the expired job", name, letters)
			}
		}, restoring(backup), funds, crediting, expiring, named, flow, transact)
	}
}
