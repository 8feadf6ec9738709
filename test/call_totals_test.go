// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
)

// Each call counts once, as what its caller was told.
func TestCallTotals(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, a := spawnLab(t, n)
		_, b := spawnLab(t, n)
		call := func(to labRef, f func(*banyan.Self) (int, error), opts ...banyan.CallOption) {
			_, _ = banyan.Call(outside(n), to, ask{f}, opts...) // how it ends is what is counted
		}
		for range 5 {
			call(a, func(*banyan.Self) (int, error) { return 1, nil })
		}
		for range 2 {
			call(a, func(*banyan.Self) (int, error) { return 0, errBoom })
		}
		call(a, func(self *banyan.Self) (int, error) {
			time.Sleep(3 * time.Second) //lint:sleep in virtual time: a handler that takes long
			return 1, nil
		}, banyan.Timeout(time.Second))
		ctx, cancel := context.WithCancel(outside(n))
		gone := make(chan struct{})
		go func() {
			defer close(gone)
			_, _ = banyan.Call(ctx, a, ask{func(*banyan.Self) (int, error) { return 1, nil }}) // a sleeps
		}()
		time.Sleep(time.Second) //lint:sleep in virtual time, while it waits
		cancel()
		<-gone
		call(b, func(*banyan.Self) (int, error) { panic("b dies") })
		call(b, func(*banyan.Self) (int, error) { return 1, nil })
		time.Sleep(3 * time.Second) //lint:sleep in virtual time, until a is awake
		want := procinfo.CallTotals{Answered: 5, Refused: 2, TimedOut: 1, GivenUp: 1, Died: 1, NotDelivered: 1}
		if got := friend.Of[banyan.Node]().CallTotals(n); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}
