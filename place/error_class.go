// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// An error is judged by its type, on the node where it arises. Replies and receipts carry that verdict, and it stands
// for the error from then on. An error that arrives without one, as from Erlang, is judged by its registered code.

func init() {
	banyan.RegisterError("place.overloaded", ErrOverloaded)
	errclass.SetClassifier(func(err error) []byte { return classify(err).Encode() })
}

// Temporary wraps err to mark it as temporary: the same request may succeed later. It returns nil if err is nil.
//
// A temporary error is not stored as the reply for a [Once] key, so a repeated call runs the handler again.
// service.Answer responds with 503, unless service.Error has declared a status for the error.
//
// To keep the mark when you wrap the result, use %w. The error's text ends in " [banyan:temporary]", for logs and for
// Erlang. A text alone marks nothing.
func Temporary(err error) error {
	if err == nil {
		return nil
	}
	return failure.MarkTemporary.Wrap(err)
}

// ErrorClass describes whether and when a failed request can be retried. It is returned by [Classify].
type ErrorClass struct {
	// Temporary reports whether the same request may succeed later. Maybe reports whether the request may have
	// taken effect despite the error.
	Temporary, Maybe bool
	// Permanent reports whether the error was marked with [Permanent].
	Permanent bool
	// RetryAfter is the delay before the next attempt, such as that given to [NotNow]. It is zero
	// if the error specifies none.
	RetryAfter time.Duration
}

// Classify returns the class of err, for programs that do their own retries. It applies the same rules as [Once],
// the retries of jobs, posts and reminders, and service.Answer. The error of a call has the same class on every
// node, and when it is replayed from a stored reply. Classify returns the zero ErrorClass if err is nil.
func Classify(err error) ErrorClass {
	v := classify(err)
	return ErrorClass{v.Temporary, v.Maybe, v.Permanent, v.After}
}

// isTemporary reports whether the request that failed with err may succeed if it is repeated.
func isTemporary(err error) bool { return classify(err).Temporary }

// classify returns what an error means.
func classify(err error) (v failure.Verdict) {
	if err != nil && guard.Call(func() { v = verdictOf(failure.Usable(err)) }) != nil { // a method of err may panic
		v = failure.Verdict{Report: defect.Report, Doubt: failure.AlwaysDoubt}
		v.Maybe = true
	}
	return v
}

func verdictOf(err error) (v failure.Verdict) {
	if answer, ok := err.(*postFailure); ok {
		return answer.verdict
	}
	if final, ok := finalVerdict(err); ok {
		final.Doubt, final.Maybe = doubtOf(err, false)
		return final
	}
	if has[*banyan.ProcessError](err) { // its reason may be the fault of another message
		v = causeOf(err, failure.Verdict{})
	} else {
		remote := remoteVerdict(err)
		v = causeOf(err, remote)
		v.Exit = v.Class != failure.Refusal && (remote.Exit || failure.Find[*banyan.ProcessError](err) != nil)
		if !v.Exit {
			v = refusalOver(v, err, remote)
		}
	}
	v.Doubt, v.Maybe = doubtOf(err, false)
	v.Directive = directiveOf(err)
	return v
}

// finalVerdict returns the verdict on the outcome of finished work, if err adds no other cause or mark to it.
func finalVerdict(err error) (failure.Verdict, bool) {
	for {
		if class, _ := errclass.Get(err); class != "" {
			v, _ := failure.Decode(class)
			return v, v.Final
		}
		directed, _ := err.(*directedError)
		_, rolledBack := err.(*turn.Temporary)
		marked := rolledBack || directed != nil && directed.after > 0 || failure.MarkTemporary.Made(err)
		causes := failure.Wrapped(err)
		if marked || len(causes) != 1 || causes[0] == nil || failure.IsIO(err) {
			return failure.Verdict{}, false
		}
		err = causes[0]
	}
}

// directiveOf returns the outermost directive in the chain of an error.
func directiveOf(err error) failure.Directive {
	for e := range failure.Causes(err) {
		if _, exited := e.(*banyan.ProcessError); exited { // its reason may be the answer to another message
			return failure.Directive{}
		}
		if directed, ok := e.(*directedError); ok {
			return failure.Directive{Permanent: directed.permanent, After: directed.after}
		}
	}
	if remote := remoteVerdict(err).Directive; remote != (failure.Directive{}) {
		return remote
	}
	if isAny(err, ErrOutboxFull, failure.ErrOffline) {
		return failure.Directive{After: retry.FirstBlockedPause}
	}
	unknown := isAny(err, banyan.ErrNotUnderstood, ErrNotStarted, errJobNotGiven, codec.ErrUnknownType)
	return failure.Directive{OtherBuild: unknown || has[otherBuildError](err)}
}

// otherBuildError is the error for stored data that only another build can read.
type otherBuildError struct{ error }

func (e otherBuildError) Unwrap() error { return e.error }

// remoteVerdict combines the verdicts of the errors from other nodes or from receipts that err wraps. It is zero if
// there are none.
func remoteVerdict(err error) (all failure.Verdict) {
	class, _ := errclass.Get(err)
	if v, classified := failure.Decode(class); classified {
		v.Exit = v.Exit || impliesExit(v, err)
		return v
	}
	for _, cause := range failure.Wrapped(err) {
		all = all.Join(remoteVerdict(cause))
	}
	return all
}

// impliesExit recognizes a passed-on exit in a verdict that was encoded without the flag for it. Nothing else explains
// why the sender has overruled the code of the error.
func impliesExit(v failure.Verdict, err error) bool {
	if v.Class == failure.Refusal {
		return false
	}
	if has[*failure.Declared](err) {
		return true
	}
	_, _, registered := banyan.ErrorCode(err)
	return registered && v.Text == textProcessFailed && !isAny(err, unknownOutcomes...)
}

// refusalOver lets an error that is meant for the client take precedence over its cause.
func refusalOver(cause failure.Verdict, err error, remote failure.Verdict) failure.Verdict {
	temporary := isMarkedTemporary(err) || remote.Class == failure.Refusal && remote.Temporary
	if declared := remote.Declared(err); declared != nil {
		code, _, _ := banyan.ErrorCode(declared)
		outage := cause.Class == failure.Unavailable
		unready := isAny(err, banyan.ErrNotRegistered, errors.ErrUnsupported)
		return failure.Verdict{
			Report:    failure.Report{Throttled: declared.Temporary(), Code: code},
			Temporary: temporary || declared.Temporary() || outage || unready,
		}
	}
	temporary = temporary || nestedUndelivered(err)
	switch {
	case isAny(err, ErrStateTooLarge, db.ErrTooLarge), remote.Text == textTooLarge:
		return failure.Verdict{Temporary: temporary, Report: failure.Report{Text: textTooLarge}}
	case isAny(err, ErrInvalidKey, ErrInvalidEntityKey, ErrKeyReused):
		cause = failure.Verdict{Temporary: temporary}
	}
	if cause.Class == failure.Refusal {
		cause.Text = failure.PublicText(err)
		if cause.Text == "" && remote.Class == failure.Refusal {
			cause.Text = remote.Text
		}
	}
	return cause
}

// isMarkedTemporary reports whether the program has asked for a retry.
func isMarkedTemporary(err error) bool {
	return errors.Is(err, turn.ErrRetryAfter) || failure.MarkTemporary.On(err)
}

const (
	textInternal      = failure.TextInternal
	textProcessFailed = "a node or process failed"
	textUnavailable   = failure.TextUnavailable
	textNoDatabase    = "the database is unavailable"
	textTooLarge      = "the result is too large to be stored"
)

// outages lists the failures after which a request can succeed, by their public texts. The first match counts.
var outages = []struct {
	text string
	errs []error
}{
	{textNoDatabase, []error{db.ErrNoQuorum, db.ErrUnknown, db.ErrDead}},
	{ErrOverloaded.Error(), []error{ErrOverloaded}},
	{"the request timed out", []error{banyan.ErrTimeout, context.DeadlineExceeded}},
	{"the request was canceled", []error{context.Canceled}},
	{textProcessFailed, []error{banyan.ErrDied, banyan.ErrNoConnection, banyan.ErrKilled, ErrStale}},
	{"the node is overloaded", []error{banyan.ErrMailboxFull, banyan.ErrNodeBusy, banyan.ErrLinkFull,
		banyan.ErrTooManyProcesses}},
	{"the database is busy", []error{db.ErrConflict}},
	{textNoDatabase, []error{db.ErrClosed, db.ErrRecovering}},
	{"the outbox is full", []error{ErrOutboxFull}},
	{"an index is being built", []error{ErrIndexIncomplete}},
	{textUnavailable, []error{banyan.ErrNoProcess, banyan.ErrNodeStopped, banyan.ErrShutdown,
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

func outage(text string) failure.Verdict {
	return failure.Verdict{Report: failure.Report{Class: failure.Unavailable, Text: text}, Temporary: true}
}

var defect = failure.Verdict{Report: failure.Report{Class: failure.Internal, Text: textInternal}, Temporary: true}

// refusedCommit is the verdict on store.ErrCommitRefused.
var refusedCommit = outage(textNoDatabase)

// causeOf returns the Report of an error and whether it is Temporary, by the failure of the runtime or of I/O in it.
func causeOf(err error, remote failure.Verdict) failure.Verdict {
	// A mark in the reason of an exit may come from the handler of another message.
	marked := !has[*banyan.ProcessError](err) && isMarkedTemporary(err)
	v, found := remote, remote.Class != failure.Refusal
	v.Final = false // err has more to it: see finalVerdict
	switch {
	case !found:
		v, found = runtimeFailure(err, marked)
	case remote.Final && marked:
		v = outage(textUnavailable)
	case errors.Is(err, banyan.ErrNotDelivered) && v.Class == failure.Internal && v.Doubt != failure.NoDoubt:
		v = outage(textUnavailable) // as of a constructor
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
		passedOn = failure.Find[*banyan.ProcessError](err)
	}
	unsupported := errors.Is(err, errors.ErrUnsupported) && (undelivered || has[*turn.Temporary](err))
	switch {
	case passedOn != nil && passedOn.Delivered && has[*banyan.PanicError](passedOn.Reason):
		return defect, true
	case passedOn != nil:
		return outage(textProcessFailed), true
	case !exited && errors.Is(err, store.ErrCommitRefused) && !failure.MarkUnavailable.On(err):
		return refusedCommit, true
	case errors.Is(err, banyan.ErrReplyLost): // a repeat would apply the call again
		return failure.Verdict{Report: defect.Report, Temporary: marked}, true
	case has[*banyan.PanicError](err) && !undelivered && (!exited || exit.Delivered):
		return defect, true
	case errors.Is(err, banyan.ErrNotRegistered) && undelivered, !exited && (isAny(err, defects...) || unsupported):
		return defect, true
	}
	for _, o := range outages {
		if isAny(err, o.errs...) {
			return outage(o.text), true
		}
	}
	return defect, !exited && (has[codecError](err) || undelivered && isUnencodable(err))
}

// isUnencodable reports whether a value could not be encoded for another node, which no repeat changes.
func isUnencodable(err error) bool {
	e, ok := errors.AsType[*etf.Error](err)
	return ok && e.Offset < 0
}

// otherFailure classifies an error that is not Banyan's own.
func otherFailure(err error, marked bool, remote failure.Verdict) (v failure.Verdict) {
	io := failure.OfIO(err)
	switch {
	case marked, errors.Is(err, banyan.ErrNotDelivered), nestedUndelivered(err):
		return outage(textUnavailable)
	case io == failure.Internal:
		v = defect
	case io == failure.Unavailable, has[*turn.Temporary](err):
		v = outage(textUnavailable)
	default:
		v.Temporary = remote.Temporary || errors.Is(err, errors.ErrUnsupported)
	}
	return v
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
