// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"reflect"
	"time"
)

// outgoing is a call or cast on its sender's stack, without its Go types.
type outgoing struct {
	rec         *record
	message     parcel
	owner       ownership // of message
	intercepted bool      // the sender's interceptor has run or is running
	routed      bool      // a Via has chosen ref
	timed       bool      // see callTimed

	dest  any     // a Dest of the state rec.server; a Many for CallAll
	isRef bool    // dest is a Ref
	ref   *handle // valid if isRef
}

// value returns the message for code outside the runtime. It may allocate.
func (o *outgoing) value() any { return o.rec.msg.value(o.message) }

// undelivered returns the error of a message that was not sent.
func (o *outgoing) undelivered(to string, err error) error {
	op := "cast"
	if o.rec.kind == kindCall {
		op = "call"
	}
	if o.rec.own && !o.rec.foreign {
		return &OpError{Op: op, To: to, What: o.rec.what(), Err: undelivered(err)}
	}
	return undeliveredOp(op, to, o.value(), err)
}

// node returns the node that sends the message, or nil.
func (o *outgoing) node(ctx context.Context) *Node {
	if n := nodeOf(ctx); n != nil {
		return n
	}
	if ref, ok := o.dest.(interface{ handleOf() *handle }); ok && ref.handleOf() != nil {
		return ref.handleOf().node
	}
	return nil
}

// destinations calls the methods of the destinations of one type of state.
type destinations interface {
	state() reflect.Type
	isVia(dest any) bool
	resolve(ctx context.Context, dest any) (*handle, error)
	try(ctx context.Context, via any, a Attempt) (trial, error)
}

// trial is a Trial with its target.
type trial struct {
	untypedTrial
	to *handle
}

type untypedTrial interface {
	Hedge() time.Duration
	End(err error, load Load)
}

type destinationsOf[S any] struct{}

func (destinationsOf[S]) state() reflect.Type { return reflect.TypeFor[S]() }

func (destinationsOf[S]) isVia(dest any) bool {
	_, ok := dest.(Via[S])
	return ok
}

func (destinationsOf[S]) resolve(ctx context.Context, dest any) (*handle, error) {
	if dest == nil {
		return nil, ErrNoProcess
	}
	ref, err := dest.(Dest[S]).Resolve(ctx)
	return ref.h, err
}

func (destinationsOf[S]) try(ctx context.Context, via any, a Attempt) (trial, error) {
	t, err := via.(Via[S]).Try(ctx, a)
	if err != nil {
		return trial{}, err
	}
	return trial{t, t.Target().h}, nil
}
