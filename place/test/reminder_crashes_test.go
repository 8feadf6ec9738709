// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type (
	crashedEntity   struct{ Fired bool }
	crashedReminder struct{}
	leaveCrashes    struct{ Deaths int }
)

func init() {
	banyan.RegisterCall[leaveCrashes]("%leave_crashes")
	place.RegisterReminder[crashedReminder]("%crashed_reminder")
}

func (m leaveCrashes) Call(_ *crashedEntity, self *banyan.Self) (bool, error) {
	err := place.Remind(self, "r", time.Now(), crashedReminder{})
	friend.Of[place.Placer]().LeaveAttemptRow(self, m.Deaths)
	return true, err
}

func (crashedReminder) Cast(e *crashedEntity, _ *banyan.Self) error {
	e.Fired = true
	return nil
}

func TestReminderKeepsCrashesOfEarlierRelease(t *testing.T) {
	start := func(context.Context, *banyan.Self) (*crashedEntity, error) { return &crashedEntity{}, nil }
	kind := place.Entities("crashed", start, place.Transactional(), place.Shards(1))
	deaths := map[string]int{"harmless": 0, "poison": retry.MaxCrashes - 1}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		node := place.At(c.Service(0).Node.Name())
		check(node.PauseJobs(c.On(0), place.AllWork))
		for key, n := range deaths {
			_, err := banyan.Call(c.On(0), kind.Of(key), leaveCrashes{n})
			check(err)
		}
		c.Kill(0)
		check(c.Restart(0))
		check(node.ResumeJobs(c.On(0), place.AllWork))
		c.Pass(time.Minute)
		var givenUp []string
		for letter, err := range node.DeadLetters(c.On(0)) {
			check(err)
			givenUp = append(givenUp, letter.From)
		}
		harmless, _, err := kind.Peek(c.On(0), "harmless")
		check(err)
		if !harmless.Fired || !slices.Equal(givenUp, []string{"crashed:poison"}) {
			t.Errorf("got %+v, and the dead letters of %v", harmless, givenUp)
		}
	}, kind)
}
