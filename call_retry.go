// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/turn"
)

// CallRetry is like [Call], but retries when that is safe and may succeed:
//
//   - The query was not delivered, because the server or its node was unavailable or had no capacity.
//   - The connection was lost during the call, and the query is [Idempotent].
//
// The delay between attempts starts at 10 ms and doubles, up to one second. All attempts share one deadline, the
// same as for a single Call. CallRetry returns the error of the last attempt.
//
// Address the server by name: a [Ref] identifies one process, so the call is not retried once that process has
// exited. Processes of package place do not need CallRetry, because Call waits for them.
func CallRetry[S, R any, Q Query[S, R]](ctx context.Context, to Dest[S], q Q, opts ...CallOption) (R, error) {
	rec := callRecord[S, R, Q]()
	ref, isRef := to.(Ref[S])
	o := outgoing{rec: rec, message: pack(&rec.msg, q), owner: borrowed, dest: to, isRef: isRef, ref: ref.h}
	reply, err := o.callRetry(ctx, opts)
	return unpack[R](reply), err
}

func (o *outgoing) callRetry(ctx context.Context, opts []CallOption) (parcel, error) {
	until := retryUntil(ctx, o.node(ctx), opts)
	opts = slices.Concat([]CallOption{nil}, opts) // the first timeout counts
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		opts[0] = Timeout(time.Until(until))
		r, err := o.call(ctx, opts)
		if err == nil || !harmless(err, o.value()) || time.Until(until) <= pause {
			return r, err
		}
		if o.isRef && gone(err) {
			return r, err
		}
		var over turn.Latch
		t := time.AfterFunc(pause, over.Open)
		ended := internals{}.AwaitLatch(ctx, &over)
		t.Stop()
		if ended != nil {
			return r, err
		}
	}
}

const (
	firstPause   = 10 * time.Millisecond
	longestPause = time.Second
)

// retryUntil is when a single call would be over.
func retryUntil(ctx context.Context, n *Node, opts []CallOption) time.Time {
	if n != nil {
		return n.sched.Time(n.deadlineOf(ctx, callerOf(ctx), opts))
	}
	if d, ok := ctx.Deadline(); ok {
		return d
	}
	return time.Now().Add(5 * time.Second) // a node's default
}

// harmless reports whether q may be sent to the same target again, and may fare better. A server that died of it is
// left alone: it would do so again.
func harmless(err error, q any) bool {
	if !errors.Is(err, ErrNotDelivered) {
		return idempotent(q) && errors.Is(err, ErrDied) && errors.Is(err, ErrNoConnection)
	}
	var ended *ProcessError
	if errors.As(err, &ended) {
		return true
	}
	return !errors.Is(err, ErrCallingSelf) && slices.ContainsFunc(unreached, func(e error) bool { return errors.Is(err, e) })
}

// gone reports whether a call has failed because the process that was called has ended.
func gone(err error) bool {
	var ended *ProcessError
	return errors.As(err, &ended) && !errors.Is(err, ErrNoConnection) || errors.Is(err, ErrNoProcess)
}
