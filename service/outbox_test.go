// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

func TestOutboxReadings(t *testing.T) {
	for _, c := range []struct {
		stats place.OutboxStats
		want  string
	}{
		{place.OutboxStats{Posts: 500, Jobs: 500, Failures: 9, Oldest: time.Minute, OldestJob: 30 * time.Minute}, ""},
		{place.OutboxStats{Failing: 1}, "work keeps failing: 1 post, job or reminder has failed eight times or more"},
		{place.OutboxStats{Failing: 1000}, "work keeps failing: at least 1000 posts, jobs or reminders have failed eight times or more"},
		{place.OutboxStats{Jobs: 7, OldestJob: 31 * time.Minute}, "job is waiting: a job has been waiting for 31m0s (7 pending on this node)"},
		{place.OutboxStats{Paused: place.AllWork, Posts: 1, Oldest: time.Hour}, "work is paused: all jobs, posts, reminders and consumers are paused"},
		{place.OutboxStats{DeadLetters: 1}, "dead letters: the cluster has 1 dead letter"},
		{place.OutboxStats{DeadLetters: 1000}, "dead letters: the cluster has 1000 dead letters or more"},
		{place.OutboxStats{DeadLetters: 2, Posts: 3, Oldest: 61 * time.Second},
			"dead letters: the cluster has 2 dead letters; post is waiting: a post has been waiting for 1m1s (3 pending on this node)"},
	} {
		var got []string
		for _, r := range outboxReadings(c.stats) {
			got = append(got, string(r.Kind)+": "+r.Text)
			if !r.Over || r.Advice == "" {
				t.Errorf("%+v sets no alarm, or has no advice", r)
			}
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%+v: got %q, want %q", c.stats, got, c.want)
		}
	}
}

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

func TestDeadLetterRaisesAlarm(t *testing.T) { expectOutboxAlarm(t, sendMail{}, deadLetters) }

func TestFailingReminderRaisesAlarm(t *testing.T) { expectOutboxAlarm(t, remindMailer{}, workFailing) }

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
