// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/turn"
)

// Via is a Dest that chooses a target for each message and hears how that went: a router. Call and Cast ask it for another
// target when the message surely reached nobody, and a call whose query is idempotent (see Idempotent) when it is not
// known. All tries of a call are under one deadline.
type Via[S any] interface {
	Dest[S]
	// Try chooses a target. An error ends the message: the last try's own error if there was one. It must not block
	// longer than ctx.
	Try(ctx context.Context, a Attempt) (Trial[S], error)
}

// Attempt is what a Via is told before each try.
type Attempt struct {
	Tried []PID // who had it before, in order; not to be kept
	Hedge bool  // the one before is still out: see Trial.Hedge
	Cast  bool  // nobody will answer: End comes as soon as the message is on its way

	node  *Node // whose clock until is on; nil: unknown
	until int64
	// These describe a call with a stamp; rec is nil for any other.
	rec   *record
	stamp string
}

// Deadline is when the call is over, its choice of a target included; false if nothing is known of that, as for a cast.
func (a Attempt) Deadline() (time.Time, bool) {
	if a.node == nil || a.until == 0 {
		return time.Time{}, false
	}
	return a.node.sched.Time(a.until), true
}

// Trial is one message on its way to one target.
type Trial[S any] interface {
	// Target is who gets it.
	Target() Ref[S]
	// Hedge is after what time without an answer another target is asked as well, 0 for never. It is asked of calls with
	// an idempotent query only; the first answer counts.
	Hedge() time.Duration
	// End is called once, last, with what the call or cast came to; nil is an answer. It is context.Canceled if the other
	// of two hedged tries was faster. load is what the target said of itself with the reply, if there was one and it did.
	End(err error, load Load)
}

// Idempotent is what a message may say of itself: handled twice it does no more than once. A Via may then send it again
// when it is not known whether the first target handled it. After three crashes of its handler the call fails.
type Idempotent interface{ Idempotent() bool }

// idempotent asks a message. One whose method panics is not.
func idempotent(m any) (is bool) {
	if i, ok := m.(Idempotent); ok {
		_ = guard.Call(func() { is = i.Idempotent() })
	}
	return is
}

// unreached are the errors for which another target may do better. Others that are ErrNotDelivered are about the message,
// or the caller.
var unreached = []error{ErrNoProcess, ErrNoConnection, ErrMailboxFull, ErrNodeBusy, ErrNodeStopped, ErrLinkFull, ErrCallingSelf}

// Failed reports whether an error that a call or cast to r came to is the runtime's word on r itself (gone, full, silent, out of
// reach), and not an answer of its server: that may well be an error which the server in turn got from somebody else.
func (r Ref[S]) Failed(err error) bool { return r.h.failed(err) }

func (h *handle) failed(err error) bool {
	e, ok := err.(*OpError)
	return ok && h != nil && e.To == h.String()
}

// Unreached reports whether an error that a call or cast to r came to says that the message was not handled, for a reason
// that is r's: sent to another target it may well be handled, and not twice.
func (r Ref[S]) Unreached(err error) bool { return r.h.unreached(err) }

func (h *handle) unreached(err error) bool {
	if !h.failed(err) || !errors.Is(err, ErrNotDelivered) || errors.Is(err, ErrTimeout) || errors.Is(err, ErrNotUnderstood) {
		return false
	}
	var ended *ProcessError
	if errors.As(err, &ended) {
		return true
	}
	for _, e := range unreached {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// another reports whether a message that failed is to go to another target.
func (o *outgoing) another(ctx context.Context, to *handle, err error) bool {
	if err == nil || ctx.Err() != nil {
		return false
	}
	if from := callerOf(ctx); from.self != nil && from.self.dead.Load() {
		return false
	}
	return to.unreached(err) || to.failed(err) && errors.Is(err, ErrDied) && idempotent(o.value())
}

// callUntil is a CallOption: a deadline on the node's clock, which all tries share.
type callUntil int64

func (callUntil) callOption() {}

// callVia is Call through a Via.
func (o *outgoing) callVia(ctx context.Context, opts []CallOption) (parcel, error) {
	o.owner = borrowed // each attempt sends its own copy
	var until int64
	n := nodeOf(ctx)
	if n != nil { // before the first try, which may have to wait for a target
		until = n.deadlineOf(ctx, callerOf(ctx), opts)
		if s := turn.StamperOf(o.dest); s != nil {
			return o.callStamped(ctx, n, s, opts, until)
		}
		defer o.endTiming(o.startTiming(n))
	}
	return o.callAttempts(ctx, n, opts, until, nil)
}

// callAttempts tries targets until a time on the clock of n. With a ticket, the last option is a *callStamp.
func (o *outgoing) callAttempts(ctx context.Context, n *Node, opts []CallOption, until int64, ticket turn.Ticket) (r parcel, last error) {
	var tried []PID
	var died error // of the last try that may have been handled: the call as a whole is then not ErrNotDelivered
	crashes := 0
	var timing callTiming
	defer func() { o.endTiming(timing) }() // in the loop, it would move o to the heap
	for {
		attempt := Attempt{Tried: tried, node: n, until: until}
		if ticket != nil {
			attempt.rec, attempt.stamp = o.rec, ticket.Stamp(died != nil)
			opts[len(opts)-1].(*callStamp).stamp = attempt.stamp
		}
		t, err := o.rec.dests.try(ctx, o.dest, attempt)
		if err != nil {
			return r, o.viaFailed(cmp.Or(died, last), err)
		}
		if h := t.to; h != nil && h.node != n {
			if n == nil {
				until = h.node.deadlineOf(ctx, callerOf(ctx), opts)
				timing = o.startTiming(h.node) // callVia had no node to ask
			} else {
				until = h.node.sched.At(n.sched.Time(until))
			}
			n = h.node
		}
		if d := t.Hedge(); d > 0 && idempotent(o.value()) && t.to != nil && onceIn(opts).ID == "" {
			var second PID
			if r, second, last = o.callHedged(ctx, t, tried, d, until); !second.IsZero() {
				tried = append(tried, second)
			}
		} else {
			var load Load
			told := &load
			if _, unmeasured := t.untypedTrial.(turn.Unmeasured); unmeasured {
				told = nil
			}
			r, last = o.callRef(ctx, t.to, opts, until, told)
			t.End(last, load)
		}
		if last == nil {
			return r, nil
		}
		if !o.another(ctx, t.to, last) && (ticket == nil || !ticket.Resends() || !resendable(ctx, t.to, last)) {
			if died != nil && errors.Is(last, ErrNotDelivered) {
				last = died
			}
			return r, last
		}
		if errors.Is(last, ErrDied) {
			died = last
		}
		if crashedIn(last) {
			if crashes++; crashes > maxCrashResends {
				return r, last
			}
		}
		tried = append(tried, t.to.pidOrZero())
	}
}

// castVia is Cast through a Via.
func (o *outgoing) castVia(ctx context.Context) (last error) {
	var tried []PID
	for {
		t, err := o.rec.dests.try(ctx, o.dest, Attempt{Tried: tried, Cast: true})
		if err != nil {
			return o.viaFailed(last, err)
		}
		attempt := outgoing{rec: o.rec, message: o.message, owner: borrowed, intercepted: true, routed: true, isRef: true, ref: t.to}
		last = attempt.cast(ctx)
		t.End(last, Load{})
		if last == nil || !o.another(ctx, t.to, last) {
			return last
		}
		tried = append(tried, t.to.pidOrZero())
	}
}

// callHedged is one call that goes to a second target if the first takes long. second is who that was.
func (o *outgoing) callHedged(ctx context.Context, first trial, tried []PID, after time.Duration, until int64) (r parcel, second PID, last error) {
	from := callerOf(ctx)
	g := &gathering{}
	var trials []trial
	var calls []*call
	var gens []uint32
	opts := []CallOption{callUntil(until)}
	start := func(t trial) error {
		c, gen, err := o.startCall(ctx, t.to, from, g, len(calls), opts, true)
		if err != nil {
			t.End(err, Load{})
			return err
		}
		trials, calls, gens = append(trials, t), append(calls, c), append(gens, gen)
		return nil
	}
	if err := start(first); err != nil {
		return r, second, err
	}
	const isTimer = -1
	timer := time.AfterFunc(after, func() { g.arrived(isTimer, nil) })
	defer timer.Stop()
	if !from.is(ctx) && ctx.Done() != nil {
		stop := context.AfterFunc(ctx, func() { g.arrived(isTimer, nil) })
		defer stop()
	}
	giveUp := func(err error) {
		abandonAll(calls, gens, from)
		for i, c := range calls {
			if c != nil {
				trials[i].End(err, Load{})
			}
		}
	}
	for count(calls) > 0 {
		i, err := g.next(from)
		if err == nil && i == isTimer && !from.is(ctx) && ctx.Err() != nil {
			if err = ctx.Err(); err == context.DeadlineExceeded {
				err = ErrTimeout
			}
		}
		if err != nil {
			giveUp(context.Canceled)
			return r, second, callFailed(first.to, o.rec, err)
		}
		if i == isTimer {
			t, err := o.rec.dests.try(ctx, o.dest, Attempt{Tried: append(tried[:len(tried):len(tried)], first.to.pidOrZero()), Hedge: true,
				node: first.to.node, until: until})
			if err == nil {
				second = t.to.pidOrZero()
				_ = start(t) // it was told its failure; the first is still out
			}
			continue
		}
		c, to := calls[i], trials[i].to
		r, last = o.result(c, c.outcome(ctx, from))
		load := c.told()
		calls[i] = nil
		c.release(from)
		trials[i].End(last, load)
		if !o.another(ctx, to, last) {
			giveUp(context.Canceled)
			return r, second, last
		}
	}
	return r, second, last
}

// maxCrashResends is how often a Via resends an idempotent call whose handler crashed. More would only repeat the
// crash.
const maxCrashResends = 2

// crashedIn reports whether a call failed because its server crashed, as opposed to being stopped or disconnected.
func crashedIn(err error) bool {
	e, ok := errors.AsType[*ProcessError](err)
	return ok && e.Delivered && Abnormal(e.Reason) && e.Reason != ErrNoConnection && e.Reason != ErrKilled
}

// viaFailed chooses the error of a message for which the Via has no further target. last is the error of the last
// try, or nil.
func (o *outgoing) viaFailed(last, err error) error {
	_, verdict := errors.AsType[turn.Verdict](err)
	if last == nil || verdict && errors.Is(last, ErrNotDelivered) && !errors.Is(last, ErrMailboxFull) {
		return o.undelivered("", err)
	}
	return last
}
