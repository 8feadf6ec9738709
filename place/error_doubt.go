// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Doubt only grows: the doubt of an error is the greatest of anything in its chain. The search stops only at the
// runtime's own account of one call or commit. A call that timed out before it was sent has had no effect, but that
// says nothing about the errors around it.

// unknownOutcomes are the errors that leave open whether an operation has taken effect.
var unknownOutcomes = []error{db.ErrNoQuorum, db.ErrUnknown, db.ErrDead, db.ErrClosed, db.ErrRecovering,
	context.DeadlineExceeded, context.Canceled, banyan.ErrTimeout, banyan.ErrDied, banyan.ErrNoConnection,
	banyan.ErrKilled, banyan.ErrReplyLost, ErrStale}

// rejections keep a call from running. A handler that passes one on has stopped halfway.
var rejections = []error{ErrOverloaded, ErrNowhere, ErrNotStarted, banyan.ErrMailboxFull, banyan.ErrNodeBusy,
	banyan.ErrLinkFull, banyan.ErrTooManyProcesses, banyan.ErrNoProcess, banyan.ErrNodeStopped, banyan.ErrShutdown,
	banyan.ErrNotUnderstood}

// doubtfulError is the last error of work of which some attempt may have taken effect.
type doubtfulError struct{ error }

func (e doubtfulError) Unwrap() error { return e.error }

// doubtOf returns the doubt of an error, and failure.Report.Maybe. passedOn says that a callee has returned err.
func doubtOf(err error, passedOn bool) (doubt failure.Doubt, maybe bool) {
	if err == nil || !passedOn && isUndeliveredCall(err) {
		return failure.NoDoubt, false
	}
	if errclass.HasVerdict(err) {
		doubt = remoteVerdict(err).Doubt
		return doubt, doubt != failure.NoDoubt
	}
	wrapped := failure.Wrapped(err)
	if _, ofCodec := err.(codecError); ofCodec || slices.Contains(wrapped, store.ErrCommitRefused) {
		return failure.NoDoubt, false
	}
	doubt = ownDoubt(err, passedOn)
	maybe = doubt != failure.NoDoubt
	_, nested := err.(*banyan.NestedError)
	for _, cause := range wrapped {
		inner, innerMaybe := doubtOf(cause, passedOn || nested)
		doubt = max(doubt, inner)
		maybe = maybe || innerMaybe
	}
	if _, rolledBack := err.(*turn.Temporary); rolledBack && !passedOn {
		maybe = doubt == failure.AlwaysDoubt
	}
	return doubt, maybe
}

var runtimePath = reflect.TypeFor[banyan.OpError]().PkgPath()

// isUndeliveredCall reports whether err itself is the runtime's error for a call that has reached no handler.
func isUndeliveredCall(err error) bool {
	if parts := failure.Wrapped(err); len(parts) == 2 && slices.Contains(parts, banyan.ErrNotDelivered) &&
		(slices.Contains(rejections, parts[0]) || slices.Contains(rejections, parts[1])) { // as a fake builds it
		return true
	}
	t := reflect.TypeOf(err)
	_, remote := errclass.Get(err)
	_, panicked := err.(*banyan.PanicError)
	ofRuntime := remote || t.Kind() == reflect.Pointer && t.Elem().PkgPath() == runtimePath && !panicked
	return ofRuntime && errors.Is(err, banyan.ErrNotDelivered)
}

// ownDoubt returns the doubt that err adds to that of the errors that it wraps.
func ownDoubt(err error, passedOn bool) failure.Doubt {
	matches := func(target error) bool {
		matcher, ok := err.(interface{ Is(error) bool })
		return err == target || ok && matcher.Is(target)
	}
	switch e := err.(type) {
	case *banyan.NestedError, *failure.Declared, expiredError:
		return failure.NoDoubt
	case *banyan.PanicError, *banyan.ProcessError, doubtfulError:
		return failure.AlwaysDoubt
	case *directedError:
		if e.after > 0 && !e.notNow {
			return failure.DoubtIfPassed
		}
	}
	switch {
	case failure.IsIO(err), slices.ContainsFunc(unknownOutcomes, matches):
		return failure.AlwaysDoubt
	case failure.MarkTemporary.Made(err), slices.ContainsFunc(rejections, matches), passedOn && err == banyan.ErrNotDelivered:
		return failure.DoubtIfPassed
	}
	return failure.NoDoubt
}
