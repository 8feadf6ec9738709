// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// takeMail sets the address, at once or in a reminder.
type takeMail struct {
	Mail     string
	Reminded bool
}

var mailAttempts atomic.Int64

func (m takeMail) Cast(s *signup, self *banyan.Self) error {
	if m.Reminded {
		return place.Remind(self, "mail", time.Now(), takeMail{Mail: m.Mail})
	}
	mailAttempts.Add(1)
	s.Mail = m.Mail
	return nil
}

func init() { place.RegisterReminder[takeMail]("%test_take_mail") }

// A deploy that adds a unique index may take longer than the attempts of the work that waits for it.
func TestStoredWorkWaitsForUniqueIndex(t *testing.T) {
	const pause = 3 * time.Minute
	for _, work := range []string{"post", "reminder"} {
		t.Run(work, func(t *testing.T) {
			mail := place.Unique("mail", exactMail)
			before := signups(place.MaxAttempts(2))
			after := signups(place.MaxAttempts(2), mail)
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				mailAttempts.Store(0)
				must(t, c.Update(0, after))
				c.Move(before, "ann", 1)
				bob := keyOn(c, after, 0, "ann")
				must(t, place.Post(c.On(0), after.Of(bob), takeMail{Mail: "b@x", Reminded: work == "reminder"}))

				c.Pass(pause)
				_, _, err := mail.Find(c.On(0), "b@x")
				wantError(t, err, place.ErrIndexIncomplete)
				// Each attempt blocks the entity for two seconds.
				if n := mailAttempts.Load(); n < 3 || n > 35 {
					t.Errorf("%d attempts in %v, want them to go on and to slow down", n, pause)
				}

				must(t, c.Update(1, after))
				must(t, c.Update(2, after))
				c.Pass(2 * time.Minute)
				wantOwner(t, c.On(0), mail, "b@x", bob)
			}, before)
		})
	}
}

// inviter has another entity take a value.
type inviter struct{ Asked bool }

// invite signs a key up in a reminder, and gives up if that fails.
type invite struct {
	Key      string
	Reminded bool
}

var invited atomic.Pointer[place.Kind[*signup]]

func (m invite) Cast(s *inviter, self *banyan.Self) error {
	if m.Reminded {
		s.Asked = true
		return place.Remind(self, "invite", time.Now(), invite{Key: m.Key})
	}
	return place.Permanent(signUp(self, invited.Load(), m.Key, "b@x", ""))
}

func init() { place.RegisterReminder[invite]("%test_invite") }

// The result must not depend on whether the callee runs on the same node.
func TestReminderDoesNotWaitForIndexOfCallee(t *testing.T) {
	for node := range 2 {
		t.Run(fmt.Sprint("caller on node ", node), func(t *testing.T) {
			inviters := place.Entities("inviter", zeroState[inviter], place.Transactional(), place.Shards(8))
			before := signups()
			after := signups(place.Unique("mail", exactMail))
			invited.Store(after)
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				must(t, c.Update(0, after, inviters))
				must(t, c.Update(1, after, inviters))
				c.Move(before, "ann", 2)
				bob := keyOn(c, after, 0, "ann")
				c.Move(inviters, "eve", node)
				must(t, place.Post(c.On(0), inviters.Of("eve"), invite{Key: bob, Reminded: true}))

				c.Pass(time.Minute)
				if letters := lettersBySender(t, c.On(0)); len(letters) != 1 {
					t.Errorf("dead letters: %v, want the reminder", letters)
				}
			}, before, inviters)
		})
	}
}
