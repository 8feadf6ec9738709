// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

// ErrNotRestored is an error of Workflows.AcceptTimeouts.
var ErrNotRestored = errors.New("the cluster was not restored from a backup, so its waits already time out as usual")

func init() {
	banyan.RegisterError("banyan_workflows.not_restored", ErrNotRestored)
	banyan.RegisterType[Rechecked]("#{}")
	banyan.RegisterCall[acceptQuery]("%banyan_workflows_accept")
	banyan.RegisterCall[recheckQuery]("%banyan_workflows_recheck")
}

// Acceptance is the result of Workflows.AcceptTimeouts. Its JSON form is the output of the command, and a contract.
type Acceptance struct {
	// Restored is the time of the restore. It is zero unless the acceptance is known to be durable.
	Restored time.Time `json:"restored"`
	// Continued counts the runs that were parked for a signal that may have been lost.
	Continued int `json:"continued"`
}

// Rechecked is the result for one page of the parked runs.
type Rechecked struct {
	Continued, Failed int
	Cause             string // of the first failure
	Next              string // as in RunPage
}

// AcceptTimeouts lets the waits of all runs time out although the last restore may have lost their signals, and then
// continues the runs that are parked for that. It is safe to repeat. If only the second part fails, it returns both a
// result and an error.
func (c Workflows) AcceptTimeouts(ctx context.Context) (Acceptance, error) {
	restored, err := askWorkflows[int64](ctx, c, acceptQuery{})
	if err != nil {
		return Acceptance{}, err
	}
	continued, err := c.recheckParked(ctx)
	if err != nil {
		err = fmt.Errorf("the timeouts are accepted, but runs may stay parked for up to an hour, unless you repeat the command: %w", err)
	}
	return Acceptance{time.UnixMicro(restored).UTC(), continued}, err
}

func (c Workflows) recheckParked(ctx context.Context) (continued int, _ error) {
	var all Rechecked
	for more := true; more; more = all.Next != "" {
		page, err := askWorkflows[Rechecked](ctx, c, recheckQuery{all.Next})
		if err != nil {
			return all.Continued, err
		}
		all.Continued += page.Continued
		all.Failed += page.Failed
		all.Cause = cmp.Or(all.Cause, page.Cause)
		all.Next = page.Next
	}
	if all.Failed > 0 {
		return all.Continued, fmt.Errorf("%d did not continue, such as: %s", all.Failed, all.Cause)
	}
	return all.Continued, nil
}

// acceptQuery is answered with the time of the restore, in Unix microseconds.
type acceptQuery struct{}

func (acceptQuery) Call(s *workflowServer, self *banyan.Self) (int64, error) {
	return answerAside(s, self, s.backend.AcceptRestore)
}

func (acceptQuery) Audit() audit.Action {
	return audit.Action{Name: "workflow accept-timeouts", Causes: append([]error{ErrNotRestored}, auditedRunErrors...)}
}

// recheckQuery is not audited, because it only applies what an acceptQuery has stored.
type recheckQuery struct{ Cursor string }

func (q recheckQuery) Call(s *workflowServer, self *banyan.Self) (Rechecked, error) {
	return answerAside(s, self, func(ctx context.Context) (Rechecked, error) { return s.backend.RecheckParked(ctx, q.Cursor) })
}
