// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// expectPurse checks the state that a call sees.
func expectPurse(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*purse], want int) {
	t.Helper()
	got, err := banyan.Call(c.On(0), to, peek)
	if err != nil || got.Cents != want {
		t.Errorf("got %d cents and the error %v, want %d", got.Cents, err, want)
	}
}

func runScript(c *servicetest.Cluster, to banyan.Dest[*purse], f script) error {
	_, err := banyan.Call(c.On(0), to, do(f), banyan.Timeout(time.Minute))
	return err
}

func TestFailedReminderFailsTheTurn(t *testing.T) {
	type unregistered struct{}
	failures := map[string]func(*banyan.Self) error{
		"Remind":      func(self *banyan.Self) error { return place.Remind(self, "r", time.Now(), unregistered{}) },
		"RemindEvery": func(self *banyan.Self) error { return place.RemindEvery(self, "r", 0, addCents(1)) },
		"RemindCron":  func(self *banyan.Self) error { return place.RemindCron(self, "r", "never", addCents(1)) },
	}
	for _, mode := range []place.Option{place.Transactional(), place.Saved()} {
		purses := place.Entities("purse", newPurse, mode, place.Shards(1))
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			for name, fail := range failures {
				var ignored error
				err := runScript(c, purses.Of(name), func(p *purse, self *banyan.Self) error {
					p.Cents = 100
					ignored = fail(self)
					return nil
				})
				if ignored == nil || !errors.Is(err, ignored) {
					t.Errorf("%s returned %v, and its turn %v", name, ignored, err)
				}
				expectPurse(t, c, purses.Of(name), 0)
			}
		}, purses)
	}
}
