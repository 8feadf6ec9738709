// SPDX-License-Identifier: Apache-2.0

package model

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/event"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/task"
)

func init() {
	steps = append(steps,
		step{name: "event manager", weight: 1, run: stepEvents},
		step{name: "supervisor", weight: 2, run: stepSupervisor},
		step{name: "supervisor gives up", weight: 1, run: stepGivesUp},
		step{name: "supervisor is killed", weight: 1, run: stepSupervisorKilled},
		step{name: "task", weight: 2, run: stepTask},
	)
}

// own lets a process end with the program.
func (w *world) own(n *banyan.Node, pid banyan.PID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.owned = append(w.owned, func() { _ = banyan.SendExit(outside(n), pid, banyan.ErrKill) })
}

// examine has something looked at when the program has come to rest.
func (w *world) examine(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.exams = append(w.exams, f)
}

// listener is a handler of events that fails at one.
type listener struct {
	at  int
	why error
}

func (l listener) Event(_ *banyan.Self, ev int) error {
	if ev == l.at {
		if ev%2 == 0 {
			panic(l.why)
		}
		return l.why
	}
	return nil
}

func stepEvents(w *world, r *rand.Rand) {
	n := w.nodes[r.IntN(len(w.nodes))]
	ref, err := event.Start[int](n)
	if err != nil {
		w.unable("an event manager can be started", err)
		return
	}
	w.own(n, ref.PID())
	for _, id := range []banyan.Atom{"a", "b"} {
		l := listener{r.IntN(10), reason(r)}
		_ = event.Add(outside(n), ref, id, func(context.Context, *banyan.Self) (listener, error) { return l, nil })
	}
	for i := range 10 {
		_ = event.Notify(outside(n), ref, i)
	}
	w.examine(func() {
		if _, ok := n.Info(ref.PID()); !ok {
			w.broke("a handler of events that crashes is removed alone: its manager is gone")
		}
	})
}

// child is a server that ends as it is told.
type child struct{ slow time.Duration }

type crash struct {
	why   error
	panic bool
}

func (crash) Immutable() {}

func (m crash) Cast(*child, *banyan.Self) error {
	if m.panic {
		panic(m.why)
	}
	return m.why
}

// Terminate takes its time.
func (c *child) Terminate(*banyan.Self, error) { rest(c.slow) }

func stepSupervisor(w *world, r *rand.Rand) {
	n, pids := w.nodes[r.IntN(len(w.nodes))], make(chan banyan.Ref[*child], 1000)
	far := w.witness[r.IntN(len(w.witness))].pid
	ref, err := supervisor.New("", supervisor.OneForOne, supervisor.Intensity(1000, time.Second),
		supervisor.Worker("w", func(_ context.Context, self *banyan.Self) (*child, error) {
			me, err := banyan.RefOf[*child](self.Node(), self.PID())
			if err == nil {
				pids <- me
			}
			if self.PID().ID%2 == 0 {
				self.MonitorName("nobody", far.Node)
			}
			return &child{}, err
		})).Start(n)
	if err != nil {
		w.unable("a supervisor can be started", err)
		return
	}
	w.own(n, ref.PID())
	last := <-pids
	for range 1 + r.IntN(4) {
		_ = banyan.Cast(outside(n), last, crash{reason(r), r.IntN(2) == 0})
		select {
		case last = <-pids:
		case <-time.After(calm):
			w.broke("a permanent child is restarted, however it ended")
			return
		}
	}
}

func stepGivesUp(w *world, r *rand.Rand) {
	n, why, pids := w.nodes[r.IntN(len(w.nodes))], reason(r), make(chan banyan.Ref[*child], 10)
	heard := make(chan error, 1)
	_, err := banyan.Go(n, func(self *banyan.Self) error {
		ref, err := supervisor.New("", supervisor.OneForOne, supervisor.Intensity(0, time.Second),
			supervisor.Worker("w", func(_ context.Context, self *banyan.Self) (*child, error) {
				me, err := banyan.RefOf[*child](self.Node(), self.PID())
				pids <- me
				return &child{}, err
			})).Start(self)
		if err != nil {
			return err
		}
		self.Monitor(ref.PID())
		_ = banyan.Cast(self, <-pids, crash{why, false})
		d, err := banyan.ReceiveOf[banyan.Down](banyan.Within(self, calm), self)
		if err != nil {
			heard <- err
			return nil
		}
		heard <- d.Reason
		return nil
	})
	if err != nil {
		w.unable("a process can be started", err)
		return
	}
	if got := <-heard; !errors.Is(got, supervisor.ErrIntensity) {
		w.broke("a supervisor whose children crash too often gives up with ErrIntensity, not %T %v", got, text(got))
	}
}

// stepSupervisorKilled kills a supervisor while it stops a slow child. That nothing is left is looked at in the end.
func stepSupervisorKilled(w *world, r *rand.Rand) {
	n, slow := w.nodes[r.IntN(len(w.nodes))], time.Duration(r.IntN(1000))*time.Millisecond
	ref, err := supervisor.New("", supervisor.OneForOne,
		supervisor.Worker("w", func(context.Context, *banyan.Self) (*child, error) { return &child{slow}, nil })).Start(n)
	if err != nil {
		w.unable("a supervisor can be started", err)
		return
	}
	_ = supervisor.TerminateChild(outside(n), ref, "w", banyan.Timeout(time.Duration(r.IntN(500))*time.Millisecond))
	_ = banyan.SendExit(outside(n), ref.PID(), banyan.ErrKill)
}

func stepTask(w *world, r *rand.Rand) {
	n := w.nodes[r.IntN(len(w.nodes))]
	takes := time.Duration(r.IntN(400)) * time.Millisecond
	how := r.IntN(3)
	why := reason(r)
	t, err := task.Async(n, func(context.Context) (int, error) {
		rest(takes)
		switch how {
		case 0:
			panic(why)
		case 1:
			return 0, why
		}
		return 7, nil
	})
	if err != nil {
		w.unable("a task can be started", err)
		return
	}
	for range 1 + r.IntN(200) {
		got, done, err := t.Yield(banyan.Within(outside(n), time.Millisecond))
		if done {
			if how == 2 && (got != 7 || err != nil) || how != 2 && err == nil {
				w.broke("a task gives its result: %d, %v", got, text(err))
			}
			return
		}
		if info, ok := n.Info(t.PID()); ok && info.Owed > 20 {
			w.broke("who waits for a task in steps leaves nothing behind: it owes %d answers", info.Owed)
			break
		}
	}
	t.Kill()
}
