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

func TestTimersRollBackWithTheirTurn(t *testing.T) {
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ann := purses.Of("ann")
		var kept, stopped *banyan.Timer
		must(t, runScript(c, ann, func(p *purse, self *banyan.Self) error {
			p.Log = []string{"stored"}
			kept = banyan.CastAfter[*purse](self, time.Second, addCents(1))
			stopped = banyan.CastAfter[*purse](self, time.Minute, addCents(10))
			return nil
		}))
		err := runScript(c, ann, func(_ *purse, self *banyan.Self) error {
			banyan.CastAfter[*purse](self, 0, addCents(100))
			banyan.CastEvery[*purse](self, time.Second, addCents(1000))
			if !kept.Stop() || kept.Stop() {
				t.Error("only the first Stop must report true")
			}
			pass(2 * time.Second) // three timers become due
			return errDeclined
		})
		if !errors.Is(err, errDeclined) {
			t.Fatalf("got %v, want %v", err, errDeclined)
		}
		must(t, runScript(c, ann, func(*purse, *banyan.Self) error {
			stopped.Stop()
			return nil
		}))
		c.Pass(2 * time.Minute)
		expectPurse(t, c, ann, 1)
	}, purses)
}

// The casts in the mailbox of an entity that crashes are kept for its restart.
func TestTimerOfCrashedTurnDoesNotFire(t *testing.T) {
	for _, mode := range []place.Option{place.Transactional(), place.Saved()} {
		purses := place.Entities("purse", newPurse, mode, place.Shards(1))
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			must(t, banyan.Cast(c.On(0), purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
				banyan.CastAfter[*purse](self, 0, addCents(100))
				pass(time.Second)
				return errDeclined
			})))
			c.Pass(time.Minute)
			expectPurse(t, c, purses.Of("ann"), 0)
		}, purses)
	}
}

func TestTimerWaitsForTheCommit(t *testing.T) {
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		must(t, runScript(c, purses.Of("ann"), func(p *purse, self *banyan.Self) error {
			p.Cents = 1
			banyan.CastAfter[*purse](self, 0, do(func(p *purse, self *banyan.Self) error {
				if _, stored, err := purses.Peek(self.Context(), "ann"); stored && err == nil {
					p.Cents++
				}
				return nil
			}))
			return nil
		}))
		c.Pass(time.Second)
		expectPurse(t, c, purses.Of("ann"), 2)
	}, purses)
}
