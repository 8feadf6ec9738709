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
		{place.OutboxStats{Posts: 500, Jobs: 500, Failures: 9, Oldest: time.Minute}, ""},
		{place.OutboxStats{DeadLetters: 1}, "dead letters: the cluster has 1 dead letter"},
		{place.OutboxStats{DeadLetters: 1000}, "dead letters: the cluster has 1000 dead letters or more"},
		{place.OutboxStats{DeadLetters: 2, Posts: 3, Oldest: 61 * time.Second},
			"dead letters: the cluster has 2 dead letters; post is waiting: a post has been waiting for 1m1s (3 pending on this node)"},
	} {
		var got []string
		for _, r := range outboxReadings(c.stats) {
			if got = append(got, string(r.Kind)+": "+r.Text); !r.Over || r.Advice == "" {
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

func init() { banyan.RegisterCall[sendMail]("%test_send_mail") }

func TestDeadLetterRaisesAlarm(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	mailers := place.Entities("mailer", func(context.Context, *banyan.Self) (*mailer, error) { return &mailer{}, nil },
		place.Transactional(), place.Shards(2))
	raised := errors.New("raised")
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	err := Run(ctx, "alarmed", alone(t), mailers, Start(func(ctx context.Context, s *Service) error {
		_, err := banyan.Call(ctx, mailers.Of("ann"), sendMail{})
		for ; err == nil; err = ctx.Err() {
			if slices.ContainsFunc(sysmon.Of(s.Node).Alarms(), func(a sysmon.Alarm) bool { return a.Kind == deadLetters }) {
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
