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

var sentMail = place.Log[string]("sent")

type logMail struct{}

func (logMail) Call(_ *mailer, self *banyan.Self) (bool, error) {
	return true, sentMail.Append(self, "ann")
}

func init() { banyan.RegisterCall[logMail]("%test_log_mail") }

func TestFailingConsumerRaisesAlarm(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	mailers := place.Entities("mailer", func(context.Context, *banyan.Self) (*mailer, error) { return &mailer{}, nil },
		place.Transactional(), place.Shards(2), sentMail)
	audit := sentMail.Consume("audit", func(context.Context, []place.Logged[string]) error { return errors.New("refused") })
	isRaised := func(a sysmon.Alarm) bool {
		return a.Kind == "consumer is behind" && strings.Contains(a.Text, "refused")
	}
	raised := errors.New("raised")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := Run(ctx, "lagging", alone(t), mailers, audit, Start(func(ctx context.Context, s *Service) error {
		s.alarms.WatchConsumers(time.Second)
		_, err := banyan.Call(ctx, mailers.Of("ann"), logMail{})
		for ; err == nil; err = ctx.Err() {
			if slices.ContainsFunc(sysmon.Of(s.Node).Alarms(), isRaised) {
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
