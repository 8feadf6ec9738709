// SPDX-License-Identifier: Apache-2.0

package task

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// ErrTooManyTasks is the answer of a Supervisor that has as many tasks as MaxTasks allows.
var ErrTooManyTasks = errors.New("too many tasks")

// Supervisor holds tasks, so that they have a place in the tree: it ends them when it is stopped. It restarts none. Its process is
// made by NewSupervisor, or by Supervise with other bounds.
type Supervisor struct {
	limits SupervisorOptions
	tasks  map[banyan.PID]*seat
	taken  atomic.Int64 // seats
}

// seat is what a task has of MaxTasks. The task leaves it before anybody sees its result, which is before the
// supervisor hears of its end.
type seat struct {
	of atomic.Pointer[Supervisor] // nil while it is not taken
}

// leave frees it, if it is taken.
func (s *seat) leave() {
	if of := s.of.Swap(nil); of != nil {
		of.taken.Add(-1)
	}
}

// SupervisorOptions bound a Supervisor.
type SupervisorOptions struct {
	// MaxTasks is how many may run at a time, 100,000 by default.
	MaxTasks int
	// Shutdown is how long tasks may take to end when the supervisor ends, all together, before they are killed: 5 s by
	// default, negative for no time. As a child of a tree, the supervisor itself has 5 s unless supervisor.Shutdown
	// gives it longer.
	Shutdown time.Duration
}

// NewSupervisor is the constructor of a supervisor of tasks:
//
//	supervisor.Worker("tasks", task.NewSupervisor, supervisor.With(banyan.Name("tasks")))
//
// and then task.Under(banyan.At[*task.Supervisor]("tasks", "")).
func NewSupervisor(ctx context.Context, self *banyan.Self) (*Supervisor, error) {
	return Supervise(SupervisorOptions{})(ctx, self)
}

// Supervise is NewSupervisor with options.
func Supervise(o SupervisorOptions) func(context.Context, *banyan.Self) (*Supervisor, error) {
	if o.MaxTasks <= 0 {
		o.MaxTasks = 100_000
	}
	if o.Shutdown == 0 {
		o.Shutdown = 5 * time.Second
	}
	return func(_ context.Context, self *banyan.Self) (*Supervisor, error) {
		self.TrapExits(true)
		return &Supervisor{limits: o, tasks: map[banyan.PID]*seat{}}, nil
	}
}

// launch starts a task. It carries a function, which belongs to the task from then on.
type launch struct {
	seat  *seat
	start func(self *banyan.Self, opts ...banyan.SpawnOption) (banyan.PID, error)
}

// Immutable lets it be sent.
func (launch) Immutable() {}

// Call starts the task in the supervisor's process.
func (m launch) Call(s *Supervisor, self *banyan.Self) (banyan.PID, error) {
	if s.taken.Load() >= int64(s.limits.MaxTasks) {
		return banyan.PID{}, ErrTooManyTasks
	}
	s.taken.Add(1)
	m.seat.of.Store(s)
	pid, err := m.start(self, logged(self.Node(), "its owner is told"))
	if err != nil {
		m.seat.leave()
		return pid, err
	}
	s.tasks[pid] = m.seat
	return pid, nil
}

// logged has the one record of a crash say what becomes of it.
func logged(n *banyan.Node, outcome string) banyan.SpawnOption {
	return banyan.OnCrash(func(r banyan.CrashReport) { r.Log(logqueue.Of(n), outcome) })
}

// list asks for the tasks that run.
type list struct{}

// Call answers.
func (list) Call(s *Supervisor, _ *banyan.Self) ([]banyan.PID, error) {
	return slices.Collect(maps.Keys(s.tasks)), nil
}

// Running lists the processes of a supervisor's tasks, in no order. OTP: Task.Supervisor.children.
func Running(ctx context.Context, sup banyan.Dest[*Supervisor]) ([]banyan.PID, error) {
	return banyan.Call(ctx, sup, list{})
}

// Info hears of tasks that end.
func (s *Supervisor) Info(_ *banyan.Self, m any) error {
	if x, ok := m.(banyan.Exit); ok && s.tasks[x.From] != nil {
		s.tasks[x.From].leave() // one that was killed has not
		delete(s.tasks, x.From)
	}
	return nil
}

// Terminate ends all tasks.
func (s *Supervisor) Terminate(self *banyan.Self, _ error) {
	endAll(self, slices.Collect(maps.Keys(s.tasks)), s.limits.Shutdown)
}

// endAll tells processes to end, and kills those that have not after a time.
func endAll(self *banyan.Self, pids []banyan.PID, grace time.Duration) {
	if grace > 0 {
		for _, pid := range pids {
			_ = banyan.SendExit(self, pid, banyan.ErrShutdown) // it fails only when self is dead, and then links do it
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(self), grace)
		defer cancel()
		for _, pid := range pids {
			if ref, err := banyan.RefOf[banyan.Foreign](self.Node(), pid); err == nil {
				_, _ = banyan.Call(ctx, ref, gone{}) // any outcome but a time-out is its end, and that is seen below
			}
		}
	}
	for _, pid := range pids {
		_ = banyan.SendExit(self, pid, banyan.ErrKill)
	}
}
