// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var writeRepeatSample = flag.String("write-repeat-sample", "", "file to which TestBackupHasRepeatMarks writes its backup")

type (
	giro struct{ Cents int }
	// giroPay takes money from an account, and sends it to "payee" in the way that By names.
	giroPay struct {
		Cents int
		By    string
	}
	// giroCredit adds money. The payee also posts it to "posted", and calls "called" with it.
	giroCredit struct {
		Cents   int
		Forward bool
		At      time.Time
	}
	giroAdd      struct{ Cents int }
	giroSchedule struct{ Pay giroPay }
	// giroOrder calls the payer.
	giroOrder struct{ Pay giroPay }
)

var (
	giros   *place.Kind[*giro]
	giroJob *place.Job[int]
	// giroSurcharge and giroBroken stand for the bugs of a release.
	giroSurcharge atomic.Int64
	giroBroken    atomic.Bool
)

func declareGiros() {
	banyan.RegisterCall[giroPay]("%giro_pay")
	banyan.RegisterCall[giroAdd]("%giro_add")
	banyan.RegisterCall[giroSchedule]("%giro_schedule")
	banyan.RegisterCall[giroOrder]("%giro_order")
	banyan.RegisterCast[giroCredit]("%giro_credit")
	place.RegisterReminder[giroDue]("%giro_due")
	giros = place.Entities("giro", zeroState[giro], place.Shards(2))
	giroJob = place.Jobs("giro_job", func(ctx context.Context, cents int) error {
		return place.Post(ctx, giros.Of("payee"), giroCredit{cents, true, time.Now()})
	})
	giroSurcharge.Store(0)
	giroBroken.Store(false)
}

func (m giroPay) Call(p *giro, self *banyan.Self) (int, error) {
	p.Cents -= m.Cents
	credit := giroCredit{m.Cents + int(giroSurcharge.Load()), true, time.Now()}
	switch m.By {
	case "job":
		return p.Cents, giroJob.Add(self, m.Cents)
	case "cast":
		return p.Cents, banyan.Cast(self, giros.Of("payee"), credit)
	case "early cast":
		err := banyan.Cast(self, giros.Of("payee"), credit)
		_, callErr := banyan.Call(self, giros.Of("bystander"), giroAdd{})
		return p.Cents, errors.Join(err, callErr)
	case "delayed post":
		return p.Cents, place.Post(self, giros.Of("payee"), credit, place.After(time.Minute))
	}
	return p.Cents, place.Post(self, giros.Of("payee"), credit)
}

type giroDue struct{ Pay giroPay }

func (m giroDue) Cast(p *giro, self *banyan.Self) error {
	_, err := m.Pay.Call(p, self)
	return err
}

func (m giroSchedule) Call(_ *giro, self *banyan.Self) (int, error) {
	return 0, place.Remind(self, "pay", time.Now().Add(5*time.Second), giroDue(m))
}

func (m giroOrder) Call(p *giro, self *banyan.Self) (int, error) {
	p.Cents++
	return banyan.Call(self, giros.Of("payer"), m.Pay)
}

func (m giroAdd) Call(p *giro, _ *banyan.Self) (int, error) {
	p.Cents += m.Cents
	return p.Cents, nil
}

func (m giroCredit) Cast(p *giro, self *banyan.Self) error {
	if giroBroken.Load() {
		return place.Permanent(errors.New("a bug"))
	}
	p.Cents += m.Cents
	if !m.Forward {
		return nil
	}
	if _, err := banyan.Call(self, giros.Of("called"), giroAdd{m.Cents}); err != nil {
		return err
	}
	return place.Post(self, giros.Of("posted"), giroCredit{Cents: m.Cents})
}

func callGiro[M banyan.Query[*giro, int]](t *testing.T, c *servicetest.Cluster, key string, m M, once string) int {
	t.Helper()
	cents, err := banyan.Call(c.On(0), giros.Of(key), m, place.Once(once))
	must(t, err)
	return cents
}

// openGiros gives each account 100 cents.
func openGiros(t *testing.T, c *servicetest.Cluster) {
	t.Helper()
	for _, key := range []string{"shop", "payer", "payee", "posted", "called"} {
		callGiro(t, c, key, giroAdd{100}, "")
	}
}

func expectPaid(t *testing.T, c *servicetest.Cluster, cents int) {
	t.Helper()
	var got []int
	for _, key := range []string{"payer", "payee", "posted", "called"} {
		got = append(got, callGiro(t, c, key, giroAdd{}, ""))
	}
	if want := []int{100 - cents, 100 + cents, 100 + cents, 100 + cents}; !slices.Equal(got, want) {
		t.Errorf("payer, payee, posted and called have %v, want %v", got, want)
	}
}

func restoreGiros(t *testing.T, c *servicetest.Cluster, backup []byte, keys ...string) {
	t.Helper()
	must(t, nodeOf(c, 0).PauseJobs(c.On(0), place.AllWork))
	for _, key := range keys {
		_, err := restoreKey(t, c, backup, "giro", key, place.RestoreOptions{Reminders: true})
		must(t, err)
	}
	must(t, nodeOf(c, 0).ResumeJobs(c.On(0), place.AllWork))
}

func TestRepeatedTurnPaysOnce(t *testing.T) {
	for _, cause := range []string{"key", "nested call", "reminder"} {
		for _, by := range []string{"post", "delayed post", "job", "cast", "early cast"} {
			for _, others := range []string{"", "payee", "payee posted called"} {
				t.Run(fmt.Sprintf("%s/%s/%s", cause, by, others), func(t *testing.T) {
					repeatPayment(t, cause, giroPay{30, by}, strings.Fields("shop payer "+others))
				})
			}
		}
	}
}

func repeatPayment(t *testing.T, cause string, pay giroPay, restored []string) {
	declareGiros()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		openGiros(t, c)
		if cause == "reminder" {
			callGiro(t, c, "payer", giroSchedule{pay}, "")
		}
		backup := backUp(t, c)
		for round := range 3 {
			if round > 0 {
				restoreGiros(t, c, backup, restored...)
			}
			switch cause {
			case "key":
				callGiro(t, c, "payer", pay, "order")
			case "nested call":
				callGiro(t, c, "shop", giroOrder{pay}, "order")
			}
			c.Pass(20 * time.Second)
			if round > 0 || pay.By != "delayed post" { // the first one is still pending at the restore
				c.Pass(time.Minute)
				expectPaid(t, c, 30)
			}
		}
	}, giros, giroJob)
}

func TestRepeatedPostOvertakesDeadLetter(t *testing.T) {
	declareGiros()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		openGiros(t, c)
		backup := backUp(t, c)
		for _, broken := range []bool{true, false} {
			restoreGiros(t, c, backup, "payer")
			giroBroken.Store(broken)
			callGiro(t, c, "payer", giroPay{Cents: 30}, "order")
			c.Pass(10 * time.Second)
		}
		expectPaid(t, c, 30)
		must(t, nodeOf(c, 0).RetryDeadLetter(c.On(0), deadLetters(t, c)[0].ID))
		c.Pass(10 * time.Second)
		expectPaid(t, c, 30)
		if letters := deadLetters(t, c); len(letters) > 0 {
			t.Errorf("got the dead letters %v", letters)
		}
	}, giros)
}

func TestRepeatedTurnWithAnotherPost(t *testing.T) {
	declareGiros()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		openGiros(t, c)
		backup := backUp(t, c)
		for surcharge := range int64(2) {
			restoreGiros(t, c, backup, "payer")
			giroSurcharge.Store(surcharge)
			callGiro(t, c, "payer", giroPay{Cents: 30}, "order")
			c.Pass(10 * time.Second)
		}
		expectPaid(t, c, 30)
		if letters := deadLetters(t, c); len(letters) != 1 || !strings.Contains(letters[0].Error, "another message") {
			t.Errorf("got the dead letters %v, want the second post", letters)
		}
	}, giros)
}

// The receipt of the first post outlives the key.
func TestExpiredKeyPaysAgainAfterRestore(t *testing.T) {
	declareGiros()
	giros = place.Entities("giro", zeroState[giro], place.Shards(2), place.KeepReceipts(time.Minute))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		openGiros(t, c)
		callGiro(t, c, "payer", giroPay{Cents: 30}, "order")
		backup := backUp(t, c)
		callGiro(t, c, "payer", giroAdd{7}, "")
		restoreGiros(t, c, backup, "payer")
		c.Pass(90 * time.Second)
		callGiro(t, c, "payer", giroPay{Cents: 30}, "order")
		c.Pass(10 * time.Second)
		expectPaid(t, c, 60)
	}, giros)
}

// TestBackupHasRepeatMarks repeats an undone call whose one post has arrived, and one whose post is pending: in a new
// backup, and in a sample of the stored format. The sample's keys do not expire.
func TestBackupHasRepeatMarks(t *testing.T) {
	declareGiros()
	giros = place.Entities("giro", zeroState[giro], place.Shards(2), place.KeepReceipts(50*365*24*time.Hour))
	payAll := func(c *servicetest.Cluster) {
		callGiro(t, c, "payer", giroPay{30, "post"}, "first")
		callGiro(t, c, "payer", giroPay{4, "delayed post"}, "second")
		c.Pass(10 * time.Second)
	}
	var backup []byte
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		openGiros(t, c)
		early := backUp(t, c)
		payAll(c)
		restoreGiros(t, c, early, "payer")
		backup = backUp(t, c)
	}, giros)
	if *writeRepeatSample != "" {
		must(t, os.WriteFile(*writeRepeatSample, backup, 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-repeats.backup")
	must(t, err)
	for _, backup := range [][]byte{backup, sample} {
		servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
			payAll(c)
			c.Pass(2 * time.Minute)
			expectPaid(t, c, 34)
		}, restoring(backup), giros)
	}
}
