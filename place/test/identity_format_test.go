// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var writeIdentitySample = flag.String("write-identity-sample", "", "file to which TestBackupHasIdentities writes its backup")

type (
	booth       struct{ Cents int }
	boothPay    struct{ Cents int }
	boothOpen   struct{}
	boothSettle struct{}
)

var (
	booths     *place.Kind[*booth]
	boothJob   *place.Job[string]
	boothTurns *events
)

func (m boothPay) Call(s *booth, _ *banyan.Self) (int, error) {
	if m.Cents < 0 {
		return 0, place.Permanent(errors.New("dial tcp: no refunds")) // the text suggests a temporary error
	}
	s.Cents += m.Cents
	return s.Cents, nil
}

func (boothOpen) Call(_ *booth, self *banyan.Self) (bool, error) {
	return true, errors.Join(boothJob.Add(self, "waiting", place.After(time.Minute), place.Named("n")),
		place.Remind(self, "settle", time.Time{}, boothSettle{}))
}

func (boothSettle) Cast(_ *booth, self *banyan.Self) error {
	boothTurns.add("attempt", place.Attempt(self))
	if place.Attempt(self) < 3 {
		_, err := banyan.Call(self, booths.Of("bob"), boothPay{-1})
		return errors.New(err.Error())
	}
	if len(boothTurns.all()) == 3 {
		return place.NotNow(errors.New("later"), time.Minute)
	}
	return nil
}

// TestBackupHasIdentities restores waiting work, a failing reminder, a stored error and a restored key: from a new
// backup, and from a sample of the stored format.
func TestBackupHasIdentities(t *testing.T) {
	banyan.RegisterCall[boothPay]("%booth_pay")
	banyan.RegisterCall[boothOpen]("%booth_open")
	place.RegisterReminder[boothSettle]("%booth_settle")
	var jobs events
	booths = place.Entities("booth", zeroState[booth], place.Transactional(), place.Shards(1))
	boothJob, boothTurns = jobs.idJob("booth_job"), new(events)
	pay := func(ctx context.Context, cents int, key string) (int, error) {
		return banyan.Call(ctx, booths.Of("cy"), boothPay{cents}, place.Once(key))
	}
	var backup []byte
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		_, _ = pay(c.On(0), -1, "refused") // checked after the restore
		_, kept := pay(c.On(0), 1, "kept")
		early := backUp(t, c)
		_, undone := pay(c.On(0), 10, "undone")
		_, restoreErr := restoreKey(t, c, early, "booth", "cy", place.RestoreOptions{})
		_, opened := banyan.Call(c.On(0), booths.Of("ann"), boothOpen{}, place.Once("open"))
		must(t, errors.Join(kept, undone, restoreErr, opened))
		c.Pass(10 * time.Second)
		backup = backUp(t, c)
		c.Pass(time.Minute)
	}, booths, boothJob)
	if *writeIdentitySample != "" {
		must(t, os.WriteFile(*writeIdentitySample, backup, 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-identity.backup")
	must(t, err)
	for _, backup := range [][]byte{backup, sample} {
		boothTurns = new(events)
		servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
			ctx := c.On(0)
			_, refused := pay(ctx, -1, "refused")
			kept, _ := pay(ctx, 1, "kept")
			undone, _ := pay(ctx, 10, "undone")
			if !place.Classify(refused).Permanent || kept != 1 || undone != 11 {
				t.Errorf("the repeated calls got %v, %d and %d, want a permanent error, 1 and 11", refused, kept, undone)
			}
			pass(20 * time.Second)
			boothTurns.expect(t)
			pass(time.Minute)
			boothTurns.expect(t, "attempt 3")
		}, restoring(backup), booths, boothJob)
	}
	// The job of the sample has the id that it was stored with.
	if all := jobs.all(); len(all) != 3 || all[0] != all[1] || all[2] != "waiting IFEIYKXLDUBHKJDUJ3GMDJWBFQ" {
		t.Errorf("got the jobs %q, want one in each cluster, with the id of its backup", all)
	}
}
