// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// slowCredit is a post whose first attempt outlasts the timeout of its delivery, and then fails.
type slowCredit struct{ Permanent bool }

const (
	slowCreditTakes = 12 * time.Second
	slowCreditPause = time.Minute
)

var slowCreditRuns atomic.Int32

func (m slowCredit) Cast(f *fund, _ *banyan.Self) error {
	if slowCreditRuns.Add(1) > 1 {
		f.Cents++
		return nil
	}
	<-time.After(slowCreditTakes)
	if m.Permanent {
		return place.Permanent(errors.New("declined"))
	}
	return place.NotNow(errors.New("throttled"), slowCreditPause)
}

func init() { banyan.RegisterCast[slowCredit]("%fund_slow_credit") }

// postSlowCredit runs check for a receiver that is new and for one that exists, when the first attempt has failed.
func postSlowCredit(t *testing.T, m slowCredit, check func(t *testing.T, c *servicetest.Cluster)) {
	for _, receiver := range []string{"new", "existing"} {
		t.Run(receiver, func(t *testing.T) {
			slowCreditRuns.Store(0)
			servicetest.Run(t, 1, func(c *servicetest.Cluster) {
				if receiver == "existing" {
					must(t, turnOf(c.On(0), funds.Of("bob"), func(f *fund, _ *banyan.Self) error {
						f.Log = []string{"opened"}
						return nil
					}))
				}
				inTurn(t, c, funds.Of("ann"), func(self *banyan.Self) error { return place.Post(self, funds.Of("bob"), m) })
				c.Pass(slowCreditTakes + slowCreditPause/2)
				check(t, c)
			}, funds)
		})
	}
}

func TestLateRetryAfterOfAPostIsKept(t *testing.T) {
	postSlowCredit(t, slowCredit{}, func(t *testing.T, c *servicetest.Cluster) {
		must(t, hasCents(c, funds.Of("bob"), 0))
		c.Pass(slowCreditPause)
		must(t, hasCents(c, funds.Of("bob"), 1))
	})
}

// The timeout of the delivery may be the cause of the error.
func TestLatePermanentErrorOfAPostIsRetried(t *testing.T) {
	postSlowCredit(t, slowCredit{Permanent: true}, func(t *testing.T, c *servicetest.Cluster) {
		if letters := deadLetters(t, c); len(letters) != 0 {
			t.Errorf("dead letters: %v, want none", letters)
		}
		must(t, hasCents(c, funds.Of("bob"), 1))
	})
}

// pollLater is a reminder whose error ends the activation.
type pollLater struct{}

func (pollLater) Cast(*fund, *banyan.Self) error {
	return place.NotNow(errors.New("not ready"), time.Hour)
}

func init() { place.RegisterReminder[pollLater]("%poll_later") }

func TestLateRetryAfterOfAPostOutlastsTheActivation(t *testing.T) {
	slowCreditRuns.Store(0)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		inTurn(t, c, funds.Of("bob"), func(self *banyan.Self) error {
			return place.Remind(self, "poll", time.Now().Add(slowCreditTakes/2), pollLater{})
		})
		inTurn(t, c, funds.Of("ann"), func(self *banyan.Self) error { return place.Post(self, funds.Of("bob"), slowCredit{}) })
		c.Pass(slowCreditTakes + slowCreditPause/2)
		must(t, hasCents(c, funds.Of("bob"), 0))
	}, funds)
}

// The handler waits for a server that never answers, until its context is done.
func TestPostThatAlwaysTimesOutBecomesADeadLetter(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		hangs := creditAfter(24 * time.Hour)
		senders := []string{"ann", "cy"}
		for _, sender := range senders {
			inTurn(t, c, funds.Of(sender), func(self *banyan.Self) error {
				return errors.Join(place.Post(self, funds.Of("bob"), hangs), place.Post(self, funds.Of("bob"), creditCent{}))
			})
			c.Pass(3 * time.Second)
		}
		c.Pass(90 * time.Minute)
		if letters := deadLetters(t, c); len(letters) != len(senders) {
			t.Errorf("dead letters: %v, want one of each sender", letters)
		}
		must(t, hasCents(c, funds.Of("bob"), 2))
	}, funds)
}

// A handler that only needs more time uses no attempt for that. The kind allows three.
func TestSlowPostGetsMoreTime(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		slow := creditAfter(8 * time.Minute)
		inTurn(t, c, funds.Of("ann"), func(self *banyan.Self) error { return place.Post(self, funds.Of("bob"), slow) })
		c.Pass(20 * time.Minute)
		must(t, hasCents(c, funds.Of("bob"), 1))
	}, funds)
}

// The other posts spend nearly all of their time in the mailbox, and then run into their deadline.
func TestPostsBehindAHangingOneDoNotFail(t *testing.T) {
	const others = 4
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		post := func(sender string, takes time.Duration) {
			inTurn(t, c, funds.Of(sender), func(self *banyan.Self) error { return place.Post(self, funds.Of("bob"), creditAfter(takes)) })
		}
		post("ann", 24*time.Hour)
		c.Pass(time.Second)
		for i := range others {
			post(fmt.Sprint("other", i), 5*time.Second)
			c.Pass(100 * time.Millisecond)
		}
		c.Pass(time.Hour)
		if letters := deadLetters(t, c); len(letters) != 1 {
			t.Errorf("dead letters: %v, want only that of ann", letters)
		}
		must(t, hasCents(c, funds.Of("bob"), others))
	}, funds)
}

// creditAfter returns a post whose handler needs some time, and fails if its context is done first.
func creditAfter(takes time.Duration) postedTurn {
	return newPostedTurn(func(f *fund, self *banyan.Self) error {
		select {
		case <-self.Done():
			return self.Err()
		case <-time.After(takes):
			f.Cents++
			return nil
		}
	})
}
