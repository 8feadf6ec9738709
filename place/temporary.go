// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/plaintext"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/typereg"
)

func init() { banyan.RegisterError("place.overloaded", ErrOverloaded) }

// Temporary marks an error after which the same request may succeed. It is not stored for a key of [Once], so a repeat
// runs the handler again, and service.Answer responds with 503 unless service.Error has declared a status.
//
// The result wraps err, and its text ends in " [banyan:temporary]". That is how the mark crosses nodes, so an error
// that wraps the result must include its text. Temporary(nil) is nil.
func Temporary(err error) error {
	if err == nil {
		return nil
	}
	return failure.MarkTemporary.Wrap(err)
}

// isTemporary reports whether the request that failed with err may succeed if it is repeated.
func isTemporary(err error) bool { return classify(err).Temporary }

// classify returns what an error means.
func classify(err error) (v failure.Verdict) {
	if err != nil && guard.Call(func() { v = verdictOf(err) }) != nil { // a method of err may panic
		return failure.Verdict{Class: failure.Internal, Maybe: true, Text: textInternal}
	}
	return v
}

// verdictOf lets an error that is meant for the client take precedence over what it wraps.
func verdictOf(err error) failure.Verdict {
	text := err.Error()
	v := causeOf(err, text)
	if has[*banyan.ProcessError](err) { // its reason may be the fault of another message
		return v
	}
	if declared, ok := errors.AsType[*failure.Declared](err); ok {
		return failure.Verdict{Throttled: declared.Temporary(), Temporary: declared.Temporary() ||
			v.Class == failure.Unavailable || failure.MarkTemporary.On(err, text) ||
			isAny(err, banyan.ErrNotRegistered, errors.ErrUnsupported)}
	}
	if isAny(err, ErrInvalidKey, ErrInvalidEntityKey, ErrKeyReused, ErrStateTooLarge, db.ErrTooLarge) {
		return failure.Verdict{Temporary: nestedUndelivered(err) || failure.MarkTemporary.On(err, text)}
	}
	return v
}

// doubt says whether a request that has failed may have taken effect, if its message may have been delivered.
type doubt uint8

const (
	noDoubt       doubt = iota
	doubtIfPassed       // a handler has passed the error on, and may have done something before
	alwaysDoubt
)

const (
	textInternal      = "internal error"
	textProcessFailed = "a node or process failed"
	textUnavailable   = "the service is unavailable"
)

// outages lists the failures after which a request can succeed, by their public texts. The first match counts.
var outages = []struct {
	text  string
	doubt doubt
	errs  []error
}{
	{"the database is unavailable", alwaysDoubt, []error{db.ErrNoQuorum, db.ErrUnknown, db.ErrDead}},
	{ErrOverloaded.Error(), doubtIfPassed, []error{ErrOverloaded}},
	{"the request timed out", alwaysDoubt, []error{banyan.ErrTimeout, context.DeadlineExceeded}},
	{"the request was canceled", alwaysDoubt, []error{context.Canceled}},
	{textProcessFailed, alwaysDoubt, []error{banyan.ErrDied, banyan.ErrNoConnection, banyan.ErrKilled, ErrStale}},
	{"the node is overloaded", doubtIfPassed, []error{banyan.ErrMailboxFull, banyan.ErrNodeBusy, banyan.ErrLinkFull,
		banyan.ErrTooManyProcesses}},
	{"the database is busy", noDoubt, []error{db.ErrConflict}},
	{"the database is unavailable", alwaysDoubt, []error{db.ErrClosed, db.ErrRecovering}},
	{"the outbox is full", noDoubt, []error{ErrOutboxFull}},
	{"an index is being built", noDoubt, []error{ErrIndexIncomplete}},
	{textUnavailable, doubtIfPassed, []error{banyan.ErrNoProcess, banyan.ErrNodeStopped, banyan.ErrShutdown,
		banyan.ErrNotUnderstood, ErrNowhere, ErrNotStarted}},
}

// defects are mistakes in the program, which no client can avoid. They are temporary: the next release may fix them.
var defects = []error{banyan.ErrNotRegistered, banyan.ErrNoNode, banyan.ErrCallingSelf, banyan.ErrCallCycle,
	db.ErrNoTable, db.ErrType, db.ErrReadOnly, db.ErrTxDone, errJobNotGiven}

// codecFailure matches the errors for a value that the runtime cannot encode or decode.
var codecFailure = regexp.MustCompile(`(?:^|: )(?:its state cannot be saved: |the stored state cannot be read|` +
	`(?:post|job|post \S+): \S+ cannot be saved: |place: Once cannot compare|the stored data is damaged|` +
	`place: remind "[^"]*": field )`)

// causeOf classifies err by the failure of the runtime or of I/O that it wraps.
func causeOf(err error, text string) failure.Verdict {
	exit, exited := errors.AsType[*banyan.ProcessError](err)
	undelivered, repeatable := errors.Is(err, banyan.ErrNotDelivered), has[*turn.Temporary](err)
	marked := !exited && failure.MarkTemporary.On(err, text)
	internal := func(maybe bool) failure.Verdict {
		return failure.Verdict{Class: failure.Internal, Temporary: true, Maybe: maybe, Text: textInternal}
	}
	outage := func(text string, d doubt) failure.Verdict {
		throttled := marked || isAny(err, ErrOverloaded, ErrOutboxFull, ErrIndexIncomplete)
		return failure.Verdict{Class: failure.Unavailable, Temporary: true, Throttled: throttled, Text: text,
			Maybe: !undelivered && (d == alwaysDoubt || d == doubtIfPassed && !repeatable)}
	}
	// Only the text says on every node that a call which the handler made has failed.
	passedOn := func(cause string) bool { return !exited && !undelivered && plaintext.Mentions(text, cause) }
	switch {
	case passedOn("process died in the call: panic"):
		return internal(true)
	case passedOn("process died in the call"), passedOn("connection lost in the call"),
		passedOn("process died before the call"):
		return outage(textProcessFailed, alwaysDoubt)
	case !exited && mentionsRefusedCommit(text) && !failure.MarkUnavailable.On(err, text):
		return outage("the database is unavailable", noDoubt)
	case errors.Is(err, banyan.ErrReplyLost): // a repeat would apply the call again
		return failure.Verdict{Class: failure.Internal, Temporary: marked, Maybe: true, Text: textInternal}
	case has[*banyan.PanicError](err) && !undelivered && (!exited || exit.Delivered):
		return internal(true)
	case errors.Is(err, banyan.ErrNotRegistered) && (undelivered || !exited),
		!exited && (isAny(err, defects...) || errors.Is(err, errors.ErrUnsupported) && (undelivered || repeatable)):
		return internal(false)
	}
	for _, o := range outages {
		if isAny(err, o.errs...) {
			return outage(o.text, o.doubt)
		}
	}
	if !exited && codecFailure.MatchString(text) {
		return internal(false)
	}
	switch io := failure.OfIO(err, text); {
	case undelivered:
		return outage(textUnavailable, noDoubt)
	case nestedUndelivered(err), marked && io == failure.Refusal:
		return outage(textUnavailable, doubtIfPassed)
	case marked, io == failure.Unavailable: // the other side may have acted
		return outage(textUnavailable, alwaysDoubt)
	case io == failure.Internal:
		return internal(true)
	case repeatable:
		return outage(textUnavailable, noDoubt)
	}
	return failure.Verdict{Temporary: isAny(err, errors.ErrUnsupported)}
}

// portable returns a handler's error such that it has the same class on every node. It adds a mark to the text of an
// error that only its type gives away.
func portable(err error) error {
	form, ok := typereg.Errors()
	here := classify(err)
	if !ok || !here.Temporary {
		return err
	}
	switch there := classify(form.Error(form.Term(err))); {
	case there.Temporary:
		return err
	case failure.MarkTemporary.On(err, ""):
		return failure.MarkTemporary.Wrap(err)
	case here.Class == failure.Unavailable:
		return failure.MarkUnavailable.Wrap(err)
	case here.Class == failure.Internal:
		return failure.MarkInternal.Wrap(err)
	}
	return err
}

func nestedUndelivered(err error) bool {
	nested, ok := errors.AsType[*banyan.NestedError](err)
	return ok && errors.Is(nested.Err, banyan.ErrNotDelivered)
}

// isAny is errors.Is. It also recognizes the errors of which only the text has come from another node, unless that is a
// single word, which a program's own error may well have.
func isAny(err error, targets ...error) bool {
	remote, _ := errors.AsType[*banyan.RemoteError](err)
	return slices.ContainsFunc(targets, func(t error) bool {
		return errors.Is(err, t) ||
			remote != nil && strings.Contains(t.Error(), " ") && plaintext.Mentions(remote.Text, t.Error())
	})
}

func has[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
