// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// sagaCase is a run whose second step fails once with the error of a failureCase: a Step that returns it, or a Call
// whose handler does.
type sagaCase struct {
	*failureCase
	isCall   bool
	canceled bool // during the first attempt
	attempts atomic.Int32
	message  handle[fund]
}

func (sc *sagaCase) id() string {
	return fmt.Sprint(sc.name, " call:", sc.isCall, " canceled:", sc.canceled)
}

// expected returns how many attempts the step gets, and how its run ends.
func (sc *sagaCase) expected() (int32, workflow.Status) {
	replyLost := sc.isCall && sc.cause == "banyan.ErrReplyLost"
	inDoubt := !sc.isCall || sc.want.stored == "no" || replyLost
	retried := sc.want.next != "never" && !replyLost && !(sc.isCall && sc.want.stored == "yes")
	switch {
	case retried && (inDoubt || !sc.canceled):
		return 2, workflow.Completed
	case inDoubt && sc.isCall:
		return 1, workflow.Parked
	case sc.canceled:
		return 1, workflow.Canceled
	}
	return 1, workflow.Failed
}

// checkCallsAndCancellations is a part of TestFailureTable. A run must not end while it does not know whether a step
// has taken effect, and must not wait for one that has not.
func checkCallsAndCancellations(t *testing.T) {
	cases := slices.DeleteFunc(failureCases(readFailureTable(t)), func(fc *failureCase) bool {
		return len(fc.layers) > 1 || fc.callee == "remote"
	})
	var sagas []*sagaCase
	for _, fc := range cases {
		for _, canceled := range []bool{false, true} {
			sagas = append(sagas, &sagaCase{failureCase: fc, isCall: fc.callee != "", canceled: canceled})
		}
	}
	var attempt func(*sagaCase) error
	nothing := func(context.Context, int) (int, error) { return 0, nil }
	flow := workflow.Define("saga", func(r *workflow.Run, i int) (bool, error) {
		if _, err := workflow.Step(r, "reserve", nothing, 0, workflow.Undo(func(context.Context, int, string, *int) error { return nil })); err != nil {
			return false, err
		}
		if sagas[i].isCall {
			return workflow.Call(r, "charge", funds.Of(fmt.Sprint(i)), sagas[i].message)
		}
		return workflow.Step(r, "charge", func(context.Context, int) (bool, error) { return true, attempt(sagas[i]) }, 0)
	})
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		setErrors(t, c, cases)
		attempt = func(sc *sagaCase) error {
			if sc.attempts.Add(1) > 1 {
				return nil
			}
			if sc.canceled {
				if err := flow.Of(sc.id()).Cancel(ctx); err != nil {
					t.Error(err)
				}
			}
			return sc.err
		}
		for i, sc := range sagas {
			sc.message = handle[fund]{newPostedTurn(func(*fund, *banyan.Self) error { return attempt(sc) }).ID}
			must(t, flow.Start(ctx, sc.id(), i))
		}
		c.Pass(3 * time.Minute)
		for _, sc := range sagas {
			info, err := flow.Of(sc.id()).Get(ctx)
			if attempts, status := sc.expected(); err != nil || sc.attempts.Load() != attempts || info.Status != status {
				t.Errorf("%s: got %d attempts and the status %s, %v, want %d and %s", sc.id(), sc.attempts.Load(), info.Status, err, attempts, status)
			}
		}
	}, funds, savedFunds, flow, servicetest.FewShards())
}
