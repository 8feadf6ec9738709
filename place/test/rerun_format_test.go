// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var writeRerunSample = flag.String("write-rerun-sample", "", "file to which TestBackupHasNestedOutcomes writes its backup")

type (
	meter     struct{ Count int }
	meterStep struct{ By int }
	meterArm  struct{}
	meterBill struct{}
)

var (
	meters     *place.Kind[*meter]
	lazyMeters *place.Kind[*meter]

	meterSteps, meterBills atomic.Int32
	meterBillFails         atomic.Bool
)

func (m meterStep) Call(s *meter, _ *banyan.Self) (int, error) {
	meterSteps.Add(1)
	if m.By < 0 {
		return 0, errDeclined
	}
	s.Count += m.By
	return s.Count, nil
}

func (meterArm) Call(_ *meter, self *banyan.Self) (bool, error) {
	return true, place.Remind(self, "bill", time.Time{}, meterBill{})
}

// Cast leaves a receipt of each sort: a refusal, a reply without and with an effect, and an entry of the journal.
func (meterBill) Cast(_ *meter, self *banyan.Self) error {
	for _, by := range []int{-1, 0, 1} {
		if n, err := banyan.Call(self, meters.Of("bob"), meterStep{by}); n != max(by, 0) || (err != nil) != (by < 0) {
			return errors.Join(errors.New("unexpected outcome"), err)
		}
	}
	if _, err := banyan.Call(self, lazyMeters.Of("bob"), meterStep{1}); err != nil || meterBillFails.Load() {
		return errors.Join(errors.New("the bill has failed"), err)
	}
	meterBills.Add(1)
	return nil
}

// TestBackupHasNestedOutcomes restores a reminder that has made its calls and not committed: from a new backup, and
// from a sample of the stored format.
func TestBackupHasNestedOutcomes(t *testing.T) {
	needs.Time(t)
	banyan.RegisterCall[meterStep]("%meter_step")
	banyan.RegisterCall[meterArm]("%meter_arm")
	place.RegisterReminder[meterBill]("%meter_bill")
	meters = place.Entities("meter", zeroState[meter], place.Transactional(), place.Shards(1))
	lazyMeters = place.Entities("lazy_meter", zeroState[meter], place.SavedEvery(time.Second), place.Shards(1))
	var backup bytes.Buffer
	meterBillFails.Store(true)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(0), meters.Of("ann"), meterArm{})
		c.Pass(2 * time.Second)
		must(t, errors.Join(err, c.Service(0).DB.Backup(c.On(0), &backup)))
	}, meters, lazyMeters)
	meterBillFails.Store(false)
	if *writeRerunSample != "" {
		must(t, os.WriteFile(*writeRerunSample, backup.Bytes(), 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-rerun.backup")
	must(t, err)
	for name, backup := range map[string][]byte{"new": backup.Bytes(), "sample": sample} {
		meterSteps.Store(0)
		meterBills.Store(0)
		servicetest.RunService(t, 3, func(*servicetest.Cluster) {
			pass(20 * time.Second)
			if meterBills.Load() != 1 || meterSteps.Load() != 0 {
				t.Errorf("%s: %d bills, which repeated %d calls", name, meterBills.Load(), meterSteps.Load())
			}
		}, restoring(backup), meters, lazyMeters)
	}
}
