// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// TestPoisonReminderAmongOthers has a reminder that kills its node, and an earlier one of the same entity, which runs
// first after each crash.
func TestPoisonReminderAmongOthers(t *testing.T) {
	needs.Time(t)
	errNotYet := errors.New("not yet")
	for _, other := range []string{"waits", "fails", "kills too"} {
		t.Run(other, func(t *testing.T) {
			var victims chan banyan.Atom
			kill := func(_ *fund, self *banyan.Self) error {
				ctx := self.Context()
				victims <- banyan.NodeOf(ctx).Name()
				<-ctx.Done()
				return ctx.Err()
			}
			var ran events
			poison := newPostedTurn(kill)
			earlier := newPostedTurn(func(f *fund, self *banyan.Self) error {
				ran.add("earlier")
				switch {
				case other == "fails":
					return errNotYet
				case other == "kills too" && len(ran.all())%2 == 0 && len(ran.all()) <= 8: // so that the two take turns
					return kill(f, self)
				}
				return place.NotNow(errNotYet, 2*time.Second)
			})
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				victims = make(chan banyan.Atom, 100)
				inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error {
					due := time.Now().Add(time.Second)
					return errors.Join(
						place.Remind(self, "earlier", due, postedReminder{earlier.ID}),
						place.Remind(self, "poison", due.Add(time.Millisecond), postedReminder{poison.ID}),
					)
				})
				deaths := 0
				for quiet := false; !quiet && deaths < 15; {
					select {
					case victim := <-victims:
						deaths++
						c.Kill(c.Number(victim))
						must(t, c.Restart(c.Number(victim)))
						if other == "kills too" && len(deadLetters(t, c)) > 0 {
							quiet = true // the earlier one never kills twice in a row, so it is not given up
						}
					case <-time.After(afterLastCrash):
						quiet = true
					}
				}
				limit := 5
				if other == "kills too" {
					limit = 9
				}
				list := deadLetters(t, c)
				culprits := slices.DeleteFunc(slices.Clone(list), func(l place.DeadLetter) bool {
					return !strings.Contains(l.Error, "its node died")
				})
				if deaths > limit || len(culprits) != 1 {
					t.Errorf("%d deaths, dead letters: %+v", deaths, list)
				}
				if n := len(ran.all()); n < 3 {
					t.Errorf("the earlier reminder ran only %d times around %d deaths", n, deaths)
				}
			}, funds)
		})
	}
}
