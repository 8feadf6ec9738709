// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/turn"
)

type longTimer struct{}

type longTimerFires struct{}

func (longTimerFires) Cast(*longTimer, *banyan.Self) error { return nil }

// The longest duration stands for never. Its timer must not be overdue for the process that inherits it.
func TestLongestTimerIsNotOverdue(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		<-time.After(time.Minute)
		left := make(chan []turn.Leftover, 1)
		ref, err := banyan.Spawn(n, func(_ context.Context, self *banyan.Self) (*longTimer, error) {
			banyan.CastAfter[*longTimer](self, math.MaxInt64, longTimerFires{})
			return &longTimer{}, nil
		}, friend.Of[banyan.Node]().Leftovers(func(l []turn.Leftover) { left <- l }))
		if err != nil {
			t.Fatal(err)
		}
		_ = banyan.SendExit(outside(n), ref.PID(), banyan.ErrShutdown)
		if due := next(t, left)[0].Due; due.UnixNano() < time.Now().AddDate(50, 0, 0).UnixNano() || due.Before(time.Now()) {
			t.Error("it is due at", due)
		}
	})
}
