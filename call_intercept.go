// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// An Interceptor is middleware that wraps both the sending and the handling of the program's calls, casts, posts,
// reminders and jobs. Install it with [WithInterceptor]. Banyan's own messages and those of [Send] are not
// intercepted.
//
// To proceed, an interceptor calls next once, on the same goroutine, with ctx or a context derived from it. At the
// sender, that context supplies the values that the message carries. At the receiver, it supplies the values that
// the handler finds in self.
//
// To reject a message, an interceptor returns an error without calling next. A sender or caller then gets the
// error, a received cast is dropped and logged, and a post, reminder or job is retried. Returning nil without calling
// next is a mistake: the operation fails, and the receiver of a cast exits as if its handler had failed.
//
// An interceptor cannot suppress an error from next. If it returns an error after next has succeeded, a call,
// post, reminder or job fails with that error. It cannot suppress a panic in next either: the process crashes even
// if the interceptor recovers.
//
// A call that the runtime resends is intercepted once at the sender, but may be handled more than once.
type Interceptor func(ctx context.Context, s Step, next func(context.Context) error) error

// Step describes the operation that an [Interceptor] wraps.
type Step struct {
	Handling bool   // false at the sender
	Kind     string // "call", "cast", "post", "reminder", "job", or "step" of a workflow
	// To names the receiver: kind/key for an entity, and otherwise the name of the process or job, or a pid.
	// It is empty if the sender addresses several receivers or a router.
	To string
	// Message is the message, or the argument of a job. It must not be changed, or kept after the interceptor returns.
	Message any
	// Queued is how long a call or cast waited in the mailbox, or 0 if that is unknown.
	Queued time.Duration
}

// WithInterceptor adds an interceptor to the node. If the option is given several times, the first interceptor is
// the outermost.
func WithInterceptor(i Interceptor) Option {
	return option(func(c *config) {
		outer := c.interceptor
		c.interceptor = i
		if outer != nil {
			c.interceptor = func(ctx context.Context, s Step, next func(context.Context) error) error {
				return outer(ctx, s, func(ctx context.Context) error { return around(ctx, i, s, next) })
			}
		}
	})
}

var (
	errNextTwice   = errors.New("banyan: interceptor called next twice")
	errNextSkipped = errors.New("banyan: interceptor returned nil without calling next")
)

// around runs f inside an interceptor, which may be nil.
func around(ctx context.Context, i Interceptor, s Step, f func(context.Context) error) error {
	if i == nil {
		return f(ctx)
	}
	result, ran, returned := errNextSkipped, false, false
	err := i(ctx, s, func(ctx context.Context) error {
		if ran {
			return errNextTwice
		}
		ran = true
		result, returned = f(ctx), true
		return result
	})
	if ran && !returned { // the state may be half changed
		panic(fmt.Errorf("an interceptor has recovered a panic: %w", cmp.Or(err, errors.New("its value is lost"))))
	}
	if err != nil {
		return err
	}
	return result
}

// aroundSend is around for a sender. If that is a handler with self as its context, and the interceptor adds only
// values, the message is still sent with self: a derived context would end with the deadline of the call that is being
// served.
func aroundSend(ctx context.Context, i Interceptor, s Step, send func(context.Context) error) error {
	from := callerOf(ctx)
	if !from.is(ctx) || from.co == nil {
		return around(ctx, i, s, send)
	}
	p := from.self
	var base context.Context = turnView{p}
	p.mu.Lock()
	if p.ext != nil && p.ext.scope != nil {
		base = p.ext.scope
	}
	p.mu.Unlock()
	return around(base, i, s, func(ctx context.Context) error {
		if ctx.Done() != base.Done() {
			return send(ctx)
		}
		return p.inScope(ctx, func() error { return send(p) })
	})
}

// interceptor returns the interceptor that has yet to run around the sending of a message, or nil.
func (o *outgoing) interceptor(ctx context.Context) Interceptor {
	if o.rec.own || o.intercepted {
		return nil
	}
	if n := o.node(ctx); n != nil {
		return n.cfg.interceptor
	}
	return nil
}

func (r Ref[S]) handleOf() *handle { return r.h }

func titleOf(to any) string {
	if s, ok := to.(fmt.Stringer); ok {
		return s.String()
	}
	return ""
}

// interceptCall takes o by value, so that only intercepted calls move it to the heap.
func interceptCall(ctx context.Context, i Interceptor, o outgoing, opts []CallOption) (reply parcel, err error) {
	o.intercepted = true
	err = aroundSend(ctx, i, Step{Kind: "call", To: titleOf(o.dest), Message: o.value()}, func(ctx context.Context) (err error) {
		reply, err = o.call(ctx, opts)
		return err
	})
	if err != nil {
		return parcel{}, err
	}
	return reply, nil
}

func interceptCast(ctx context.Context, i Interceptor, o outgoing) error {
	o.intercepted = true
	return aroundSend(ctx, i, Step{Kind: "cast", To: titleOf(o.dest), Message: o.value()}, o.cast)
}

// observe runs a handler with the values that its message has carried, inside the interceptor and the traces.
func (p *Self) observe(kind string, message any, a annotation, handle func() error) (err error) {
	n, s := p.node, Step{Handling: true, Kind: kind, Message: message}
	if n.observers.Load() != 0 {
		s.To = p.title()
		if a.arrived != 0 {
			s.Queued = time.Duration(n.sched.Exact() - a.arrived)
		}
		if done := n.traces.begin(p, s, a.carried); done != nil {
			err = errors.New("the handler panicked")
			defer func() { done(err) }()
		}
	}
	return around(a.carried.Into(turnView{p}), n.cfg.interceptor, s, func(ctx context.Context) error { return p.inScope(ctx, handle) })
}

func observeCall(p *Self, rec *record, q parcel, a annotation) (r parcel, err error) {
	err = p.observe("call", rec.msg.value(q), a, func() (err error) {
		r, err = rec.invoke(p, rec, q)
		return err
	})
	return r, err
}

// observeCast does not return an interceptor's rejection, because an error stops the process.
func observeCast(p *Self, rec *record, message parcel, a annotation) (result error) {
	m := rec.msg.value(message)
	ran := false
	err := p.observe("cast", m, a, func() error {
		ran = true
		_, result = rec.invoke(p, rec, message)
		return result
	})
	if err == errNextSkipped { // a mistake, which would drop casts unnoticed by their senders
		return err
	}
	if !ran {
		p.node.deadLetters.Add(1)
		logqueue.Of(p.node).Warn("interceptor refused a cast", "process", p.title(), "message", reflect.TypeOf(m).String(), "error", err)
	}
	return result
}

// observeStored is observe for the posts and reminders of package place.
func (p *Self) observeStored(kind string, message any, carried carry.Set, handle func() error) error {
	return p.observe(kind, message, annotation{carried: carried}, handle)
}

// Intercept runs f inside the interceptors of the node that ctx belongs to, and passes s to them. Use it for work
// that is not a message. If there is no node or no interceptor, it calls f directly.
func (internals) Intercept(ctx context.Context, s Step, f func(context.Context) error) error {
	var i Interceptor
	if n := nodeOf(ctx); n != nil {
		i = n.cfg.interceptor
	}
	return around(ctx, i, s, f)
}
