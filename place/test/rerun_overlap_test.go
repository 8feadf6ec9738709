// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// overlap is a call whose first run leaves a goroutine behind, which makes its call together with the second run.
type overlap struct{}

// overlapRerun is closed by the second run. It is nil before the first.
var overlapRerun chan struct{}

func (overlap) Call(_ *meter, self *banyan.Self) (int, error) {
	if overlapRerun != nil {
		close(overlapRerun)
		return banyan.Call(self, lazyMeters.Of("bob"), meterStep{1})
	}
	rerun := make(chan struct{})
	overlapRerun = rerun
	ctx := self.Context()
	go func() {
		<-rerun
		_, _ = banyan.Call(ctx, lazyMeters.Of("bob"), meterStep{1}) // either run may be the one that makes it
	}()
	return 0, place.Temporary(errDeclined)
}

func TestOverlappingRunsMakeAJournaledCallOnce(t *testing.T) {
	needs.Time(t)
	banyan.RegisterCall[meterStep]("%meter_step")
	banyan.RegisterCall[overlap]("%meter_overlap")
	meters = place.Entities("meter", zeroState[meter], place.Transactional(), place.Shards(1))
	lazyMeters = place.Entities("lazy_meter", zeroState[meter], place.SavedEvery(time.Second), place.Shards(1))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for _, key := range []string{"a", "b", "c", "d"} {
			overlapRerun = nil
			meterSteps.Store(0)
			if _, err := banyan.Call(c.On(0), meters.Of("ann"), overlap{}, place.Once(key)); !errors.Is(err, errDeclined) {
				t.Fatal(err)
			}
			if _, err := banyan.Call(c.On(0), meters.Of("ann"), overlap{}, place.Once(key)); err != nil && !errors.Is(err, banyan.ErrReplyLost) {
				t.Fatal(err)
			}
			c.Pass(time.Minute)
			if n := meterSteps.Load(); n != 1 {
				t.Errorf("the call took effect %d times", n)
			}
		}
	}, meters, lazyMeters)
}
