// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

const approval, noise workflow.Signal[bool] = "approval", "noise"

type approver struct{ Sent int }

// approveLate sends an approval that stays in its outbox, behind more unread signals than the run accepts.
type approveLate struct{ Run workflow.Ref }

func (m approveLate) Call(a *approver, self *banyan.Self) (int, error) {
	for ; a.Sent < 110; a.Sent++ {
		if err := noise.Send(self, m.Run, true); err != nil {
			return 0, err
		}
	}
	return a.Sent, approval.Send(self, m.Run, true)
}

func init() { banyan.RegisterCall[approveLate]("%approve_late") }

func TestSignalInTransitPreventsTimeout(t *testing.T) {
	t.Parallel()
	approvers := place.Entities("approver", func(context.Context, *banyan.Self) (*approver, error) { return &approver{}, nil },
		place.Transactional(), place.Shards(2))
	flow := workflow.Define("approval", func(r *workflow.Run, timeout time.Duration) (bool, error) {
		return workflow.Await(r, approval, timeout)
	})
	args := append(conformance.NodeArgs(t), "-postgres", pgtest.New(t).URL, "-log-level", "error", "-drain", "0")
	s, err := service.Open(t.Context(), "approvals", args, approvers, flow, Backend())
	check(t, err)
	defer s.Close()
	ctx, cancel := context.WithTimeout(s.Context(t.Context()), time.Minute)
	defer cancel()

	_, err = banyan.Call(ctx, approvers.Of("ann"), approveLate{flow.Of("approved")})
	check(t, err)
	check(t, flow.Start(ctx, "approved", time.Millisecond))
	check(t, flow.Start(ctx, "ignored", 2*time.Second))
	if _, err := flow.Wait(ctx, "ignored"); !errors.Is(err, workflow.ErrTimeout) {
		t.Errorf("the run without a signal: got %v, want a timeout", err)
	}
	conformance.Eventually(t, func() error {
		if info, err := flow.Of("approved").Get(ctx); err != nil || info.Status != workflow.Waiting {
			return fmt.Errorf("the run with a signal: %+v, %v", info, err)
		}
		return nil
	})
}
