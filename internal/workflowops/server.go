// SPDX-License-Identifier: Apache-2.0

package workflowops

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/supervisor"
)

const serverName banyan.Atom = "banyan_workflows"

const (
	maxRequests = 32
	// defaultTimeout applies if the caller's deadline is unknown.
	defaultTimeout = 30 * time.Second
)

// Backend serves the methods of a Client. It is called concurrently.
type Backend interface {
	Find(ctx context.Context, f Filter, cursor string, limit int) (Page, error)
	Get(ctx context.Context, run string, withValues bool) (Run, error)
	Act(ctx context.Context, run string, do Action) error
	Settle(ctx context.Context, s Settlement) error
	// AcceptRestore and RecheckParked are the two parts of AcceptTimeouts. restored is in Unix microseconds.
	AcceptRestore(ctx context.Context) (restored int64, _ error)
	RecheckParked(ctx context.Context, cursor string) (Rechecked, error)
}

type server struct {
	backend  Backend
	requests atomic.Int32
}

// Serve starts the server of a node. It stops with the node.
func Serve(node *banyan.Node, b Backend) error {
	start := func(context.Context, *banyan.Self) (*server, error) { return &server{backend: b}, nil }
	tree := supervisor.New("workflows", supervisor.OneForOne, supervisor.Intensity(100, time.Minute),
		supervisor.Worker(string(serverName), start, supervisor.With(banyan.Name(serverName))))
	_, err := friend.Of[banyan.Node]().KeepRunning(context.Background(), node, "workflows", func() (banyan.PID, error) {
		ref, err := tree.Start(node)
		return ref.PID(), err
	})
	return err
}

func answer[R any](s *server, self *banyan.Self, f func(context.Context) (R, error)) (none R, _ error) {
	if s.requests.Load() >= maxRequests {
		return none, fmt.Errorf("%w: the node is serving %d other requests", ErrUnavailable, maxRequests)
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
	banyan.RegisterType[Page]("#{}")
	banyan.RegisterCall[getQuery]("%banyan_workflows_get")
	banyan.RegisterCall[actQuery]("%banyan_workflows_act")
	banyan.RegisterCall[settleQuery]("%banyan_workflows_settle")
}

// auditedErrors cannot quote stored data.
var auditedErrors = []error{ErrNotFound, ErrFinished, ErrInvalidPage, ErrUnavailable, banyan.ErrTimeout}

type getQuery struct {
	Run    string
	Values bool
}

func (q getQuery) Call(s *server, self *banyan.Self) (Run, error) {
	return answer(s, self, func(ctx context.Context) (Run, error) { return s.backend.Get(ctx, q.Run, q.Values) })
}

func (q getQuery) Audit() audit.Action {
	a := audit.Action{Name: "workflow get", Object: q.Run, Polled: true, Causes: auditedErrors}
	if q.Values {
		a.Name = "workflow values"
	}
	return a
}

type actQuery struct {
	Run string
	Do  Action
}

func (q actQuery) Call(s *server, self *banyan.Self) (bool, error) {
	return answer(s, self, func(ctx context.Context) (bool, error) { return true, s.backend.Act(ctx, q.Run, q.Do) })
}

func (q actQuery) Audit() audit.Action {
	return audit.Action{Name: fmt.Sprintf("workflow %.20s", q.Do), Object: q.Run, Causes: auditedErrors}
}

type settleQuery Settlement

func (q settleQuery) Call(s *server, self *banyan.Self) (bool, error) {
	return answer(s, self, func(ctx context.Context) (bool, error) { return true, s.backend.Settle(ctx, Settlement(q)) })
}

// Audit omits the result, which is data of the program.
func (q settleQuery) Audit() audit.Action {
	verdict := "not done"
	if q.Done {
		verdict = "done"
	}
	detail := fmt.Sprintf("%.200q is %s", q.Step, verdict)
	return audit.Action{Name: "workflow settle", Object: q.Run, Detail: detail, Causes: auditedErrors}
}
