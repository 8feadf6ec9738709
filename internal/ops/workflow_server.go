// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/supervisor"
)

const (
	maxWorkflowRequests = 32
	// defaultTimeout applies if the caller's deadline is unknown.
	defaultTimeout = 30 * time.Second
)

// WorkflowBackend serves the methods of a Workflows. It is called concurrently.
type WorkflowBackend interface {
	Find(ctx context.Context, f RunFilter, cursor string, limit int) (RunPage, error)
	Get(ctx context.Context, run string, withValues bool) (Run, error)
	Act(ctx context.Context, run string, do RunAction) error
	Settle(ctx context.Context, s Settlement) error
	// AcceptRestore and RecheckParked are the two parts of AcceptTimeouts. restored is in Unix microseconds.
	AcceptRestore(ctx context.Context) (restored int64, _ error)
	RecheckParked(ctx context.Context, cursor string) (Rechecked, error)
}

type workflowServer struct {
	backend  WorkflowBackend
	requests atomic.Int32
}

// WorkflowServer returns the process that serves a backend, for the supervisor of the node's runs.
func WorkflowServer(b WorkflowBackend) supervisor.Spec {
	start := func(context.Context, *banyan.Self) (*workflowServer, error) { return &workflowServer{backend: b}, nil }
	return supervisor.Worker(string(WorkflowFeature), start, supervisor.With(banyan.Name(WorkflowFeature)))
}

func answerAside[R any](s *workflowServer, self *banyan.Self, f func(context.Context) (R, error)) (none R, _ error) {
	if s.requests.Load() >= maxWorkflowRequests {
		return none, fmt.Errorf("%w: the node is serving %d other requests", ErrRunsUnavailable, maxWorkflowRequests)
	}
	s.requests.Add(1)
	deadline, ok := self.Deadline()
	if !ok {
		deadline = time.Now().Add(defaultTimeout)
	}
	later := banyan.Defer[R](self)
	self.Go(func(ctx context.Context) error {
		defer s.requests.Add(-1)
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if r, err := f(ctx); err != nil {
			_ = later.Fail(err) // the caller may have given up
		} else {
			_ = later.Reply(r)
		}
		return nil
	})
	return none, nil
}

func init() {
	banyan.RegisterType[Step]("#{}")
	banyan.RegisterType[Run]("#{}")
	banyan.RegisterType[RunPage]("#{}")
	banyan.RegisterCall[getRunQuery]("%banyan_workflows_get")
	banyan.RegisterCall[actOnRunQuery]("%banyan_workflows_act")
	banyan.RegisterCall[settleQuery]("%banyan_workflows_settle")
}

// auditedRunErrors cannot quote stored data.
var auditedRunErrors = []error{ErrNoRun, ErrRunFinished, ErrInvalidPage, ErrRunsUnavailable, banyan.ErrTimeout}

type getRunQuery struct {
	Run    string
	Values bool
}

func (q getRunQuery) Call(s *workflowServer, self *banyan.Self) (Run, error) {
	return answerAside(s, self, func(ctx context.Context) (Run, error) { return s.backend.Get(ctx, q.Run, q.Values) })
}

func (q getRunQuery) Audit() audit.Action {
	a := audit.Action{Name: "workflow get", Object: q.Run, Polled: true, Causes: auditedRunErrors}
	if q.Values {
		a.Name = "workflow values"
	}
	return a
}

type actOnRunQuery struct {
	Run string
	Do  RunAction
}

func (q actOnRunQuery) Call(s *workflowServer, self *banyan.Self) (bool, error) {
	return answerAside(s, self, func(ctx context.Context) (bool, error) { return true, s.backend.Act(ctx, q.Run, q.Do) })
}

func (q actOnRunQuery) Audit() audit.Action {
	return audit.Action{Name: fmt.Sprintf("workflow %.20s", q.Do), Object: q.Run, Causes: auditedRunErrors}
}

type settleQuery Settlement

func (q settleQuery) Call(s *workflowServer, self *banyan.Self) (bool, error) {
	return answerAside(s, self, func(ctx context.Context) (bool, error) { return true, s.backend.Settle(ctx, Settlement(q)) })
}

// Audit omits the result, which is data of the program.
func (q settleQuery) Audit() audit.Action {
	verdict := "not done"
	if q.Done {
		verdict = "done"
	}
	detail := fmt.Sprintf("%.200q is %s", q.Step, verdict)
	return audit.Action{Name: "workflow settle", Object: q.Run, Detail: detail, Causes: auditedRunErrors}
}
