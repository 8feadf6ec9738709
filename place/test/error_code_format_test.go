// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var writeErrorCodeSample = flag.String("write-error-code-sample", "", "file to which TestBackupHasErrorCode writes its backup")

var errTillEmpty = errors.New("the till is empty")

func init() { banyan.RegisterError("test_till_empty", errTillEmpty) }

// TestBackupHasErrorCode restores a job that has failed with a declared error and waits for its deadline. No attempt
// follows the restore, so OnFailure can get that error only from the sample.
func TestBackupHasErrorCode(t *testing.T) {
	needs.Time(t)
	failures := make(chan error, 1)
	refund := place.Jobs("refund",
		func(context.Context, string) error { return place.NotNow(errTillEmpty, 24*time.Hour) },
		place.Deadline(2*time.Minute),
		place.OnFailure(func(_ string, err error) creditCent {
			failures <- err
			return creditCent{}
		}))
	if *writeErrorCodeSample != "" {
		var backup bytes.Buffer
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			inTurn(t, c, funds.Of("ann"), func(self *banyan.Self) error { return refund.Enqueue(self, "") })
			c.Pass(10 * time.Second)
			must(t, c.Service(0).DB.Backup(c.On(0), &backup))
		}, funds, refund)
		must(t, os.WriteFile(*writeErrorCodeSample, backup.Bytes(), 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-error-code.backup")
	must(t, err)
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		pass(3 * time.Minute)
		expectCents(t, ctx, "ann", 1)
	}, restoring(sample), funds, refund)
	select {
	case got := <-failures:
		if !errors.Is(got, errTillEmpty) || !errors.Is(got, context.DeadlineExceeded) {
			t.Errorf("OnFailure got %v, which does not match both the declared error and the deadline", got)
		}
	default:
		t.Error("OnFailure was not called")
	}
}
