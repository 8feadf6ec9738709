// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/route/internal/balance"
)

// trial is one message on its way. It goes back to its router at End, and is used again.
type trial[S any] struct {
	r      *Router[S]
	ref    banyan.Ref[S]
	cast   bool
	view   *view // of a pool, if it counts this cast
	ticket balance.Ticket[banyan.PID]
}

const maxFree = 256 // trials kept for reuse

// trial is a new or used one. With mu held.
func (r *Router[S]) trial() *trial[S] {
	if n := len(r.free); n > 0 {
		k := r.free[n-1]
		r.free = r.free[:n-1]
		return k
	}
	return &trial[S]{r: r}
}

func (k *trial[S]) Target() banyan.Ref[S] { return k.ref }

// Hedge is after what time a second target may be asked.
func (k *trial[S]) Hedge() time.Duration {
	if k.r.cfg.hedge <= 0 {
		return 0
	}
	k.r.mu.Lock()
	defer k.r.mu.Unlock()
	return k.r.hedge.after()
}

// End learns from what became of it.
func (k *trial[S]) End(err error, load banyan.Load) {
	r := k.r
	refusedByWorker := k.view != nil && err != nil
	if k.view != nil {
		k.view.endCast()
		k.view = nil
	}
	if !load.Known { // a cast, or a call that was given up: of servers on this node it is known all the same
		load.Backlog, load.Known = k.ref.Backlog() // before the lock of the router
	}
	o, lost := balance.Answered, false
	switch {
	case err != nil:
		o, lost = k.judge(err)
	case k.cast:
		o = balance.Dropped // nobody will tell
	}
	isFull := refusedByWorker && !lost && pace.Full(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	if refusedByWorker {
		r.wasFull[k.ref.PID()] = isFull
	}
	now := r.now()
	t := k.ticket.Target()
	took := now - k.ticket.Since()
	r.stats.count(k.cast, o, err)
	if o == balance.Answered && !k.cast {
		r.hedge.answered(took, r.cfg.hedge)
	}
	r.group.End(now, &k.ticket, o)
	if lost {
		r.group.Lost(now, t)
		r.until = 0
	}
	if load.Known {
		r.group.Report(now, t, balance.Report{Backlog: load.Backlog, Service: load.Service, AfterError: err != nil})
	}
	k.ref = banyan.Ref[S]{}
	if len(r.free) < maxFree {
		r.free = append(r.free, k)
	}
}

// judge says what an end means for the target, and whether that is lost. The reason for which a process ended is the
// user's error, whose methods may panic: so it is asked without the router's lock.
func (k *trial[S]) judge(err error) (o balance.Outcome, lost bool) {
	o = balance.Failed
	if p := guard.Call(func() { o, lost = k.outcome(err), gone(err) }); p != nil {
		return balance.Failed, false
	}
	return o, lost && o == balance.Failed
}

// outcome is what an end says of the target. Who speaks is asked first: an error that the server gave may wrap any
// other.
func (k *trial[S]) outcome(err error) balance.Outcome {
	switch {
	case err == context.Canceled:
		return balance.Dropped
	case !k.ref.Failed(err) && isFault(failure.Usable(err)):
		return balance.Faulted
	case !k.ref.Failed(err):
		return balance.Refused
	case errors.Is(err, context.Canceled), errors.Is(err, banyan.ErrCallingSelf):
		return balance.Dropped
	case errors.Is(err, banyan.ErrNotUnderstood), errors.Is(err, banyan.ErrNotRegistered): // the message is to blame
		return balance.Refused
	case errors.Is(err, banyan.ErrTimeout):
		return balance.Silent
	case k.ref.Unreached(err), errors.Is(err, banyan.ErrDied), errors.Is(err, banyan.ErrNoConnection):
		return balance.Failed
	}
	return balance.Dropped
}

// isFault reports whether the error of a handler is about its server, and not about the request.
func isFault(err error) bool { return errclass.ClassOf(err) != failure.Refusal }

// gone: the process, or the way to it.
func gone(err error) bool {
	var ended *banyan.ProcessError
	return errors.Is(err, banyan.ErrNoProcess) || errors.Is(err, banyan.ErrNoConnection) || errors.As(err, &ended)
}
