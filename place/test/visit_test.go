// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func fundsStartedBy(start func(*fund, *banyan.Self) error) *place.Kind[*fund] {
	return place.Entities("visited fund", func(_ context.Context, self *banyan.Self) (*fund, error) {
		f := &fund{}
		return f, start(f, self)
	}, place.Transactional(), place.Shards(6))
}

func awakeEntities(c *servicetest.Cluster) (n int) {
	c.Pass(time.Second)
	for node := range 3 {
		n += friend.Of[place.Placer]().Entities(c.Service(node).Placer, c.On(node), 0)[0].Awake
	}
	return n
}

func TestReadOfAbsentKeyKeepsNoProcess(t *testing.T) {
	const keys = 30
	for name, test := range map[string]struct {
		start       func(*fund, *banyan.Self) error
		least, most int
	}{
		"zero state":   {func(*fund, *banyan.Self) error { return nil }, 0, 0},
		"fixed state":  {func(f *fund, _ *banyan.Self) error { f.Cents = 5; return nil }, 0, 3}, // the first on each node
		"unique state": {func(f *fund, self *banyan.Self) error { f.Log = []string{self.PID().String()}; return nil }, keys, keys},
		"goroutine": {func(_ *fund, self *banyan.Self) error {
			self.Go(func(ctx context.Context) error { <-ctx.Done(); return nil })
			return nil
		}, keys, keys},
	} {
		kind := fundsStartedBy(test.start)
		servicetest.Run(t, 3, func(c *servicetest.Cluster) {
			for key := range keys {
				_, err := banyan.Call(c.On(key%3), kind.Of(fmt.Sprint(key)), readFund{})
				must(t, err)
			}
			if n := awakeEntities(c); n < test.least || n > test.most {
				t.Errorf("%s: %d entities are awake, want %d to %d", name, n, test.least, test.most)
			}
			for key := range keys {
				_, err := banyan.Call(c.On(key%3), kind.Of(fmt.Sprint(key)), readFund{})
				must(t, err)
			}
			if n := awakeEntities(c); n != keys {
				t.Errorf("%s: %d entities are awake after a second read, want %d", name, n, keys)
			}
		}, kind)
	}
}

// Reads stop the entity while first writes from the other nodes arrive.
func TestFirstCallsTakeEffectOnce(t *testing.T) {
	for _, startTime := range []time.Duration{0, 99 * time.Millisecond, 100 * time.Millisecond, time.Second} {
		kind := fundsStartedBy(func(*fund, *banyan.Self) error { <-time.After(startTime); return nil })
		servicetest.Run(t, 3, func(c *servicetest.Cluster) {
			for _, key := range []string{"a", "b", "c:d", "é", strings.Repeat("k", 200)} {
				errs := make(chan error, 3)
				go func() { _, err := banyan.Call(c.On(0), kind.Of(key), readFund{}); errs <- err }()
				for node := 1; node < 3; node++ {
					go func() { _, err := banyan.Call(c.On(node), kind.Of(key), deposit{Cents: node}); errs <- err }()
				}
				for range 3 {
					must(t, <-errs)
				}
				must(t, hasCents(c, kind.Of(key), 3))
			}
		}, kind)
	}
}

func TestFirstCallReportsFailedConstructor(t *testing.T) {
	kind := fundsStartedBy(func(*fund, *banyan.Self) error { return errDeclined })
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for key := range 6 {
			if _, err := banyan.Call(c.On(0), kind.Of(fmt.Sprint(key)), deposit{Cents: 1}); err == nil || !strings.Contains(err.Error(), errDeclined.Error()) {
				t.Errorf("key %d: got %v, want the constructor's error", key, err)
			}
		}
	}, kind)
}
