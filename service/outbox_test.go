// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

type mailer struct{ Sent int }

type sendMail struct{}

var failingMail = place.Jobs("failing_mail", func(context.Context, string) error { return errors.New("refused") }, place.MaxAttempts(1))

func (sendMail) Call(_ *mailer, self *banyan.Self) (bool, error) {
	return true, failingMail.Add(self, "ann")
}

type remindMailer struct{}

func (remindMailer) Call(_ *mailer, self *banyan.Self) (bool, error) {
	return true, place.Remind(self, "digest", time.Now(), failingDigest{})
}

type failingDigest struct{}

func (failingDigest) Cast(*mailer, *banyan.Self) error { return errors.New("refused") }

func init() {
	banyan.RegisterCall[sendMail]("%test_send_mail")
	banyan.RegisterCall[remindMailer]("%test_remind_mailer")
	place.RegisterReminder[failingDigest]("%test_failing_digest")
}

func TestDeadLetterRaisesAlarm(t *testing.T) { expectOutboxAlarm(t, sendMail{}, "dead letters") }

func TestFailingReminderRaisesAlarm(t *testing.T) {
	expectOutboxAlarm(t, remindMailer{}, "work keeps failing")
}

func expectOutboxAlarm[M banyan.Query[*mailer, bool]](t *testing.T, m M, kind sysmon.Kind) {
	needs.Time(t)
	t.Parallel()
	mailers := place.Entities("mailer", func(context.Context, *banyan.Self) (*mailer, error) { return &mailer{}, nil },
		place.Transactional(), place.Shards(2))
	raised := errors.New("raised")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := Run(ctx, "alarmed", alone(t), mailers, Start(func(ctx context.Context, s *Service) error {
		_, err := banyan.Call(ctx, mailers.Of("ann"), m)
		for ; err == nil; err = ctx.Err() {
			if slices.ContainsFunc(sysmon.Of(s.Node).Alarms(), func(a sysmon.Alarm) bool { return a.Kind == kind }) {
				return raised
			}
			time.Sleep(20 * time.Millisecond) //lint:sleep polls the alarms
		}
		return err
	}))
	if !errors.Is(err, raised) {
		t.Errorf("no alarm: %v", err)
	}
}
