// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// twoClocks runs f with two nodes of one program, of which one was started a minute before the other: first with the
// older one as here, then with the younger one.
func twoClocks(t *testing.T, f func(t *testing.T, here, there *banyan.Node)) {
	for _, name := range []string{"older", "younger"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, older *banyan.Node) {
				<-time.After(time.Minute)
				if younger := quietNode(t, banyan.WithWorkers(8)); name == "older" {
					f(t, older, younger)
				} else {
					f(t, younger, older)
				}
			})
		})
	}
}

// endsAfter checks that a call which is not answered in time ends after about that long.
func endsAfter(t *testing.T, ctx context.Context, to labRef, want time.Duration, opts ...banyan.CallOption) {
	t.Helper()
	start := time.Now()
	_, err := banyan.Call(ctx, to, sleepFor(3*want), opts...)
	if d := time.Since(start); !errors.Is(err, banyan.ErrTimeout) || (d-want).Abs() > 5*time.Millisecond {
		t.Errorf("%v after %v, want a timeout after %v", err, d, want)
	}
}

// A process may have the Ref of a server on another node of its program. Its deadlines hold with both.
func TestDeadlinesOfCallsToTwoNodes(t *testing.T) {
	const d = 100 * time.Millisecond
	twoClocks(t, func(t *testing.T, here, there *banyan.Node) {
		_, caller := spawnLab(t, here)
		_, near := spawnLab(t, here)
		_, far := spawnLab(t, there)
		for _, order := range [][2]labRef{{near, far}, {far, near}} {
			in(t, here, caller, func(self *banyan.Self) {
				if _, err := banyan.Call(self, order[0], sleepFor(0), banyan.Timeout(d)); err != nil {
					t.Error(err)
				}
				endsAfter(t, self, order[1], d, banyan.Timeout(d))
			})
			<-time.After(time.Second) // the handler returns
		}
	})
}

// The deadline of the call that is being served bounds a call to another node of the program, too.
func TestDeadlineIsPassedOnToAnotherNode(t *testing.T) {
	const d = 100 * time.Millisecond
	twoClocks(t, func(t *testing.T, here, there *banyan.Node) {
		_, caller := spawnLab(t, here)
		_, far := spawnLab(t, there)
		_, _ = banyan.Call(outside(here), caller, ask{func(self *banyan.Self) (int, error) {
			endsAfter(t, self, far, d)
			return 0, nil
		}}, banyan.Timeout(d))
		<-time.After(time.Second) // both handlers return
	})
}
