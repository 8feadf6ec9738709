// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type (
	dunning struct{ Letters int }
	// dun fails until a time.
	dun struct {
		From time.Time
		Text string
	}
)

var dunningText = strings.Repeat("pay ", 1000)

func (m dun) check() error {
	if time.Now().Before(m.From) || m.Text != dunningText {
		return errors.New("the printer is down")
	}
	return nil
}

func (m dun) Cast(s *dunning, _ *banyan.Self) error {
	s.Letters++
	return m.check()
}

func init() {
	banyan.RegisterCast[dun]("%dun")
	place.RegisterReminder[dun]("%dun")
}

func TestWorkSurvivesWithoutMemory(t *testing.T) {
	const keys = 12
	kind := build[dunning]()
	var printed atomic.Int32
	printer := place.Jobs("printer", func(_ context.Context, m dun) error {
		if m.check() == nil {
			printed.Add(1)
		}
		return m.check()
	})
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		lowerLimits(c, 3, placehook.Limits{Memory: 1})
		c.Pass(2 * time.Second)
		m := dun{time.Now().Add(10 * time.Second), dunningText}
		each := func(f func(*dunning, *banyan.Self) error) {
			for key := range keys {
				must(t, turnOf(c.On(0), kind.Of(fmt.Sprint(key)), f))
			}
		}
		each(func(_ *dunning, self *banyan.Self) error {
			return errors.Join(
				printer.Add(self, m),
				place.Post(self, kind.Of(place.Key(self)), m),
				place.Remind(self, "dun", time.Now(), m))
		})
		c.Pass(2 * time.Second)
		c.Stop(2)
		c.Pass(90 * time.Second)
		for key := range keys {
			if s, _, err := kind.Peek(c.On(0), fmt.Sprint(key)); err != nil || s.Letters != 2 {
				t.Errorf("key %d: %+v, %v", key, s, err)
			}
		}
		if printed.Load() != keys {
			t.Errorf("%d jobs have run, want %d", printed.Load(), keys)
		}
	}, kind, printer)
}
