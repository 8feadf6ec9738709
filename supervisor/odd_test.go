// SPDX-License-Identifier: Apache-2.0

package supervisor_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/supervisor"
)

// lostError is an error whose methods panic when it is nil.
type lostError struct{ what string }

func (e *lostError) Error() string { return e.what }

// An error whose methods panic, from a child or from its start, is like any other: the child is restarted, or the
// supervisor ends as it should.
func TestErrorsWhoseMethodsPanic(t *testing.T) {
	inWorld(t, func(w *world) {
		var none *lostError
		sup := w.start(supervisor.New("s", supervisor.OneForOne, supervisor.Intensity(2, time.Minute), w.worker("a")))
		down := w.down(sup.PID())
		w.expect("start a")
		w.setFail("a", none, 1)
		w.end(sup, "a", none)
		w.expect("stop a, fail a, start a")
		w.end(sup, "a", none)
		w.expect("stop a")
		if reason := <-down; !errors.Is(reason, supervisor.ErrIntensity) {
			t.Errorf("the supervisor ended with %v", reason)
		}
	})
}

// lingering is a child that takes its time to end.
type lingering struct{ hold chan struct{} }

func (l lingering) Terminate(*banyan.Self, error) { <-l.hold }

// stopping starts a supervisor, and has it wait for a child whose Terminate lasts until hold is closed.
func (w *world) stopping(hold chan struct{}) banyan.PID {
	w.t.Helper()
	sup, err := supervisor.New("s", supervisor.OneForOne, supervisor.Worker("a", func(context.Context, *banyan.Self) (lingering, error) {
		return lingering{hold}, nil
	})).Start(w.node)
	if err != nil {
		w.t.Fatal(err)
	}
	if err := supervisor.TerminateChild(w.ctx, sup, "a", banyan.Timeout(time.Millisecond)); !errors.Is(err, banyan.ErrTimeout) {
		w.t.Error(err)
	}
	return sup.PID()
}

// Nothing is left of a supervisor that is killed while it waits for the end of a child.
func TestKilledWhileItStopsAChild(t *testing.T) {
	inWorld(t, func(w *world) {
		hold := make(chan struct{})
		sup := w.stopping(hold)
		_ = banyan.SendExit(w.ctx, sup, banyan.ErrKill)
		close(hold)
		synctest.Wait()
		if s := w.node.Stats(); s.Processes != 0 || s.Stuck != 0 {
			t.Errorf("left: %+v", s)
		}
	})
}
