// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

type fuse struct{ Lit bool }

// lightFuse arranges for a post and a reminder that panic.
type lightFuse struct{}

type blowFuse struct{}

var fuses *place.Kind[*fuse]

func (lightFuse) Call(_ *fuse, self *banyan.Self) (bool, error) {
	return true, errors.Join(place.Post(self, fuses.Of("other"), blowFuse{}), place.Remind(self, "blow", time.Now().Add(time.Second), blowFuse{}))
}

func (blowFuse) Cast(*fuse, *banyan.Self) error { panic("blown") }

func init() {
	banyan.RegisterCall[lightFuse]("%light_fuse")
	place.RegisterReminder[blowFuse]("%blow_fuse")
	fuses = place.Entities("fuse", func(ctx context.Context, self *banyan.Self) (*fuse, error) {
		if place.Key(self) == "slow" {
			pass(time.Minute)
		}
		return &fuse{}, nil
	}, place.Transactional(), place.Shards(2))
}

func TestMessagesUseTheUsersTerms(t *testing.T) {
	log := &logText{}
	logger := service.With(banyan.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
	var slow error
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		recorder := latency.Of(c.Service(0).Node)
		recorder.Enable()
		if _, err := banyan.Call(c.On(0), fuses.Of("first"), lightFuse{}); err != nil {
			t.Fatal(err)
		}
		_, slow = banyan.Call(c.On(0), fuses.Of("slow"), lightFuse{})
		c.Pass(time.Minute)
		var called []string
		for _, series := range recorder.All() {
			if series.Labels.Operation == latency.Call {
				called = append(called, series.Labels.Detail)
			}
		}
		if !slices.Equal(called, []string{"place_test.lightFuse"}) {
			t.Errorf("the latencies of calls are for %q, want only the program's own message", called)
		}
	}, fuses, logger)

	text := log.String() + "\n" + slow.Error()
	for _, want := range []string{"handler of a post panicked", "last_message=reminder", "the entity restarts", "check its constructor"} {
		if !strings.Contains(text, want) {
			t.Errorf("missing %q in:\n%s", want, text)
		}
	}
	withoutStacks := regexp.MustCompile(`stack="(\\.|[^"\\])*"`).ReplaceAllString(text, "")
	if found := regexp.MustCompile(`.*(\bplace\.[a-z]|not supervised).*`).FindString(withoutStacks); found != "" {
		t.Errorf("an internal term appears in: %s", found)
	}
}
