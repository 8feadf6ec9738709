// SPDX-License-Identifier: Apache-2.0

package effects

import (
	"context"
	"sync/atomic"
)

// Record is safe for concurrent use. A nil one records nothing.
type Record struct {
	open      atomic.Int32 // operations that have not ended
	effect    atomic.Bool
	repeating atomic.Bool // a repeat of the request would have an effect again
}

// Operation is one call, cast, post or transaction. Its fields belong to the goroutine that sends it.
type Operation struct {
	record *Record
	// Internal says that the message is Banyan's own, and not the program's work.
	Internal bool
	// Once says that a repeat of the request does not take effect again.
	Once bool
	// Unchanged says that the receiver has reported that nothing has changed.
	Unchanged bool
}

type key struct{}

// used is set with the first record. Until then, calls do not search their contexts for one.
var used atomic.Bool

// With returns a context with a record.
func With(ctx context.Context, r *Record) context.Context {
	if !used.Load() { // a store for each request would contend with the loads of all calls
		used.Store(true)
	}
	return context.WithValue(ctx, key{}, r)
}

// Used reports whether any context has a record.
func Used() bool { return used.Load() }

// From returns the record of ctx. It returns nil if there is none, and within an operation.
func From(ctx context.Context) *Record {
	if !used.Load() {
		return nil
	}
	r, _ := ctx.Value(key{}).(*Record)
	return r
}

// Current returns the operation that ctx was made for, or nil.
func Current(ctx context.Context) *Operation {
	if !used.Load() {
		return nil
	}
	op, _ := ctx.Value(key{}).(*Operation)
	return op
}

// Begin starts an operation, which must be ended. What is sent with the returned context is a part of it.
func (r *Record) Begin(ctx context.Context) (context.Context, *Operation) {
	r.open.Add(1)
	op := &Operation{record: r}
	return context.WithValue(ctx, key{}, op), op
}

// End ends an operation. delivered is false if it has certainly reached no receiver.
func (op *Operation) End(delivered bool) {
	if delivered && !op.Internal && !op.Unchanged {
		op.record.Add(op.Once)
	}
	op.record.open.Add(-1)
}

// Add records something that may have taken effect. once is Operation.Once.
func (r *Record) Add(once bool) {
	if r == nil {
		return
	}
	if !once {
		r.repeating.Store(true)
	}
	r.effect.Store(true)
}

// Maybe reports whether the request may have taken effect.
func (r *Record) Maybe() bool { return r.open.Load() > 0 || r.effect.Load() }

// Once reports whether a repeat of the request would leave all its effects as they are.
func (r *Record) Once() bool { return r.open.Load() == 0 && !r.repeating.Load() }
