// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// An error is judged by its type, on the node where it arises. Replies and receipts carry that verdict, and it stands
// for the error from then on. error_text.go covers the errors that come without a type or a verdict.

func init() {
	banyan.RegisterError("place.overloaded", ErrOverloaded)
	errclass.SetClassifier(func(err error) []byte { return classify(err).Encode() })
}

// Temporary marks an error after which the same request may succeed. It is not stored for a key of [Once], so a repeat
// runs the handler again, and service.Answer responds with 503 unless service.Error has declared a status.
//
// The result wraps err, and keeps its meaning only if it is wrapped with %w. Its text ends in " [banyan:temporary]",
// for nodes of earlier releases. Temporary(nil) is nil.
func Temporary(err error) error {
	if err == nil {
		return nil
	}
	return failure.MarkTemporary.Wrap(err)
}

// ErrorClass says how to continue after an error. See [Classify].
type ErrorClass struct {
	// Temporary means that the same request may succeed later, and Maybe that it may have taken effect.
	Temporary, Maybe bool
	// These are the marks of [Permanent] and [RetryAfter].
	Permanent  bool
	RetryAfter time.Duration
}

// Classify judges an error as receipts, the scheduler and service.Answer do, for programs that retry on their own. The
// error of a call has the same class on every node, and when it comes from a receipt.
func Classify(err error) ErrorClass {
	v := classify(err)
	return ErrorClass{v.Temporary, v.Maybe, v.Permanent, v.After}
}

// isTemporary reports whether the request that failed with err may succeed if it is repeated.
func isTemporary(err error) bool { return classify(err).Temporary }

// classify returns what an error means.
func classify(err error) (v failure.Verdict) {
	if err != nil && guard.Call(func() { v = verdictOf(err) }) != nil { // a method of err may panic
		return failure.Verdict{Class: failure.Internal, Doubt: failure.AlwaysDoubt, Maybe: true, Text: textInternal}
	}
	return v
}

// backPressurePause is how long stored work first waits after ErrOutboxFull, or for a unique index.
const backPressurePause = time.Second

func verdictOf(err error) failure.Verdict {
	if answer, ok := err.(*postFailure); ok {
		return answer.verdict
	}
	if has[*banyan.ProcessError](err) { // its reason may be the fault of another message
		return withMaybe(causeOf(err, failure.Verdict{}), err)
	}
	remote := remoteVerdict(err)
	v := refusalOver(causeOf(err, remote), err, remote)
	v.Permanent, v.After, v.Withheld = remote.Permanent, remote.After, remote.Withheld
	if directed, ok := errors.AsType[*directedError](err); ok {
		v.Permanent, v.After = directed.permanent, directed.after
	} else if v.After == 0 && !v.Permanent && errors.Is(err, ErrOutboxFull) {
		v.After = backPressurePause // with a delay, back pressure uses up no attempts
	}
	return withMaybe(v, err)
}

// withMaybe adds what the caller knows about the delivery of its request.
func withMaybe(v failure.Verdict, err error) failure.Verdict {
	switch {
	case errors.Is(err, banyan.ErrReplyLost):
		v.Maybe = v.Doubt != failure.NoDoubt
	case errors.Is(err, banyan.ErrNotDelivered): // no handler has run
	case v.Doubt == failure.DoubtIfPassed:
		// ticket.End adds this wrapper if the call has a key, and its failed turn has had no effect.
		v.Maybe = !has[*turn.Temporary](err)
	default:
		v.Maybe = v.Doubt == failure.AlwaysDoubt
	}
	return v
}

// remoteVerdict returns the verdict of the errors from other nodes or from receipts that err wraps. It is zero if there
// are none. Of several, the first that is not a plain refusal counts.
func remoteVerdict(err error) failure.Verdict {
	for e := range failure.Causes(err) {
		class, remote := errclass.Get(e)
		if !remote {
			continue
		}
		v, classified := failure.Decode(class)
		if !classified {
			return verdictOfText(e.Error())
		}
		if v != (failure.Verdict{}) {
			return v
		}
		if errors.Is(e, banyan.ErrReplyLost) { // it wraps a copy of its text
			break
		}
	}
	return failure.Verdict{}
}

// refusalOver lets an error that is meant for the client take precedence over its cause.
func refusalOver(cause failure.Verdict, err error, remote failure.Verdict) failure.Verdict {
	temporary := isMarkedTemporary(err) || remote.Class == failure.Refusal && remote.Temporary
	if declared, ok := errors.AsType[*failure.Declared](err); ok {
		outage := cause.Class == failure.Unavailable && !cause.Flattened
		unready := isAny(err, banyan.ErrNotRegistered, errors.ErrUnsupported)
		return failure.Verdict{
			Temporary: temporary || declared.Temporary() || outage || unready,
			Throttled: declared.Temporary(),
			Private:   failure.OfIO(err) != failure.Refusal || mentionsIO(err.Error()),
		}
	}
	temporary = temporary || nestedUndelivered(err)
	switch {
	case isAny(err, ErrStateTooLarge, db.ErrTooLarge), remote.Text == textTooLarge:
		return failure.Verdict{Temporary: temporary, Text: textTooLarge}
	case isAny(err, ErrInvalidKey, ErrInvalidEntityKey, ErrKeyReused):
		return failure.Verdict{Temporary: temporary}
	}
	return cause
}

// isMarkedTemporary reports whether the program has asked for a retry.
func isMarkedTemporary(err error) bool {
	directed, ok := errors.AsType[*directedError](err)
	return ok && directed.after > 0 || failure.MarkTemporary.On(err)
}

const (
	textInternal      = "internal error"
	textProcessFailed = "a node or process failed"
	textUnavailable   = "the service is unavailable"
	textNoDatabase    = "the database is unavailable"
	textTooLarge      = "the result is too large to be stored"
)

// outages lists the failures after which a request can succeed, by their public texts. The first match counts.
var outages = []struct {
	text  string
	doubt failure.Doubt
	errs  []error
}{
	{textNoDatabase, failure.AlwaysDoubt, []error{db.ErrNoQuorum, db.ErrUnknown, db.ErrDead}},
	{ErrOverloaded.Error(), failure.DoubtIfPassed, []error{ErrOverloaded}},
	{"the request timed out", failure.AlwaysDoubt, []error{banyan.ErrTimeout, context.DeadlineExceeded}},
	{"the request was canceled", failure.AlwaysDoubt, []error{context.Canceled}},
	{textProcessFailed, failure.AlwaysDoubt, []error{banyan.ErrDied, banyan.ErrNoConnection, banyan.ErrKilled, ErrStale}},
	{"the node is overloaded", failure.DoubtIfPassed, []error{banyan.ErrMailboxFull, banyan.ErrNodeBusy, banyan.ErrLinkFull,
		banyan.ErrTooManyProcesses}},
	{"the database is busy", failure.NoDoubt, []error{db.ErrConflict}},
	{textNoDatabase, failure.AlwaysDoubt, []error{db.ErrClosed, db.ErrRecovering}},
	{"the outbox is full", failure.NoDoubt, []error{ErrOutboxFull}},
	{"an index is being built", failure.NoDoubt, []error{ErrIndexIncomplete}},
	{textUnavailable, failure.DoubtIfPassed, []error{banyan.ErrNoProcess, banyan.ErrNodeStopped, banyan.ErrShutdown,
		banyan.ErrNotUnderstood, ErrNowhere, ErrNotStarted}},
}

// throttling are the outages after which a client should pause.
var throttling = []error{ErrOverloaded, ErrOutboxFull, ErrIndexIncomplete}

// defects are mistakes in the program, which no client can avoid. They are temporary: the next release may fix them.
var defects = []error{banyan.ErrNotRegistered, banyan.ErrNoNode, banyan.ErrCallingSelf, banyan.ErrCallCycle,
	db.ErrNoTable, db.ErrType, db.ErrReadOnly, db.ErrTxDone, errJobNotGiven}

// codecError is the error for a value that the runtime cannot encode or decode.
type codecError struct{ error }

func (e codecError) Unwrap() error { return e.error }

func outage(text string, doubt failure.Doubt) failure.Verdict {
	return failure.Verdict{Class: failure.Unavailable, Temporary: true, Doubt: doubt, Text: text}
}

func defect(doubt failure.Doubt) failure.Verdict {
	return failure.Verdict{Class: failure.Internal, Temporary: true, Doubt: doubt, Text: textInternal}
}

// refusedCommit is the verdict on store.ErrCommitRefused.
var refusedCommit = outage(textNoDatabase, failure.NoDoubt)

// causeOf classifies err by the failure of the runtime or of I/O that it wraps.
func causeOf(err error, remote failure.Verdict) failure.Verdict {
	// A mark in the reason of an exit may come from the handler of another message.
	marked := !has[*banyan.ProcessError](err) && isMarkedTemporary(err)
	v, found := remote, remote.Class != failure.Refusal
	switch {
	case !found:
		v, found = runtimeFailure(err, marked)
	case v == refusedCommit && failure.MarkUnavailable.On(err):
		// The refused commit was that of a nested call. The turn that made the call may still have had an effect: see
		// ticket.End.
		v.Doubt = failure.AlwaysDoubt
	case errors.Is(err, banyan.ErrNotDelivered) && v.Class == failure.Internal && v.Doubt != failure.NoDoubt:
		v = outage(textUnavailable, failure.NoDoubt) // as of a constructor
	}
	if !found {
		v = otherFailure(err, marked, remote)
	}
	if v.Class == failure.Unavailable {
		v.Throttled = v.Throttled || marked || isAny(err, throttling...)
	}
	return v
}

// runtimeFailure recognizes Banyan's own errors.
func runtimeFailure(err error, marked bool) (v failure.Verdict, found bool) {
	exit, exited := errors.AsType[*banyan.ProcessError](err)
	undelivered := errors.Is(err, banyan.ErrNotDelivered)
	var passedOn *banyan.ProcessError // by a handler whose own call has failed
	if !exited && !undelivered {
		passedOn = hiddenExit(err)
	}
	unsupported := errors.Is(err, errors.ErrUnsupported) && (undelivered || has[*turn.Temporary](err))
	switch {
	case passedOn != nil && passedOn.Delivered && has[*banyan.PanicError](passedOn.Reason):
		return defect(failure.AlwaysDoubt), true
	case passedOn != nil:
		return outage(textProcessFailed, failure.AlwaysDoubt), true
	case !exited && errors.Is(err, store.ErrCommitRefused) && !failure.MarkUnavailable.On(err):
		return refusedCommit, true
	case errors.Is(err, banyan.ErrReplyLost): // a repeat would apply the call again
		return failure.Verdict{Class: failure.Internal, Temporary: marked, Doubt: failure.AlwaysDoubt, Text: textInternal}, true
	case has[*banyan.PanicError](err) && !undelivered && (!exited || exit.Delivered):
		return defect(failure.AlwaysDoubt), true
	case errors.Is(err, banyan.ErrNotRegistered) && undelivered, !exited && (isAny(err, defects...) || unsupported):
		return defect(failure.NoDoubt), true
	}
	for _, o := range outages {
		if isAny(err, o.errs...) {
			return outage(o.text, o.doubt), true
		}
	}
	return defect(failure.NoDoubt), !exited && has[codecError](err)
}

// otherFailure classifies an error that is not Banyan's own.
func otherFailure(err error, marked bool, remote failure.Verdict) (v failure.Verdict) {
	io, flattened := ioClass(err)
	switch {
	case errors.Is(err, banyan.ErrNotDelivered):
		return outage(textUnavailable, failure.NoDoubt)
	case nestedUndelivered(err), marked && io == failure.Refusal:
		return outage(textUnavailable, failure.DoubtIfPassed)
	case marked: // the other side may have acted
		return outage(textUnavailable, failure.AlwaysDoubt)
	case io == failure.Unavailable: // likewise
		v = outage(textUnavailable, failure.AlwaysDoubt)
	case io == failure.Internal:
		v = defect(failure.AlwaysDoubt)
	case has[*turn.Temporary](err):
		return outage(textUnavailable, failure.NoDoubt)
	default:
		return failure.Verdict{Temporary: remote.Temporary || errors.Is(err, errors.ErrUnsupported)}
	}
	v.Flattened = flattened
	return v
}

// hiddenExit returns the ProcessError within a banyan.NestedError, or nil.
func hiddenExit(err error) *banyan.ProcessError {
	for e := range failure.Causes(err) {
		if exit, ok := e.(*banyan.ProcessError); ok {
			return exit
		}
	}
	return nil
}

func nestedUndelivered(err error) bool {
	nested, ok := errors.AsType[*banyan.NestedError](err)
	return ok && errors.Is(nested.Err, banyan.ErrNotDelivered)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(t error) bool { return errors.Is(err, t) })
}

func has[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
