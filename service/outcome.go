// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"regexp"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/plaintext"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

// outcome is what a client may learn about an error.
type outcome struct {
	status int
	maybe  bool // the request may have taken effect
	text   string
}

// effect says whether a request that has failed may have taken effect, if its message may have been delivered.
type effect uint8

const (
	none    effect = iota
	partial        // a handler has passed the error on, and may have done something before
	unknown
)

// unavailable lists the failures after which a request can succeed, by their public texts. The first match counts.
var unavailable = []struct {
	text   string
	effect effect
	errs   []error
}{
	{"the database is unavailable", unknown, []error{db.ErrNoQuorum, db.ErrUnknown, db.ErrDead}},
	{"the request timed out", unknown, []error{banyan.ErrTimeout, context.DeadlineExceeded}},
	{"the request was canceled", unknown, []error{context.Canceled}},
	{processFailed, unknown, []error{banyan.ErrDied, banyan.ErrNoConnection, banyan.ErrKilled, place.ErrStale}},
	{"the service is starting", none, []error{errStarting}},
	{"the node is overloaded", partial, []error{errOverloaded, banyan.ErrMailboxFull, banyan.ErrNodeBusy, banyan.ErrLinkFull,
		banyan.ErrTooManyProcesses}},
	{"the database is busy", none, []error{db.ErrConflict}},
	{"the database is unavailable", unknown, []error{db.ErrClosed, db.ErrRecovering}},
	{"the outbox is full", none, []error{place.ErrOutboxFull}},
	{"an index is being built", none, []error{place.ErrIndexIncomplete}},
	{serviceUnavailable, partial, []error{banyan.ErrNoProcess, banyan.ErrNodeStopped, banyan.ErrShutdown,
		banyan.ErrNotUnderstood, place.ErrNowhere, place.ErrNotStarted}},
}

// defects are mistakes in the program, which no client can avoid.
var defects = []error{banyan.ErrNotRegistered, banyan.ErrNoNode, banyan.ErrCallingSelf, banyan.ErrCallCycle, db.ErrNoTable, db.ErrType,
	db.ErrReadOnly, db.ErrTxDone}

const (
	internalError      = "internal error"
	processFailed      = "a node or process failed"
	serviceUnavailable = "the service is unavailable"
)

// isAny is errors.Is. It also recognizes the errors of which only the text has come from another node, unless that is a
// single word, which a program's own error may well have.
func isAny(err error, targets ...error) bool {
	remote, _ := errors.AsType[*banyan.RemoteError](err)
	for _, t := range targets {
		if errors.Is(err, t) || remote != nil && strings.Contains(t.Error(), " ") && plaintext.Mentions(remote.Text, t.Error()) {
			return true
		}
	}
	return false
}

func has[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

func outcomeOf(err error) outcome {
	exit, exited := errors.AsType[*banyan.ProcessError](err) // its reason may be the fault of another message
	text, undelivered := err.Error(), errors.Is(err, banyan.ErrNotDelivered)
	if !exited && !undelivered && !has[*statusError](err) {
		// A call that the handler made has failed. Only the text says so on every node.
		switch {
		case plaintext.Mentions(text, "process died in the call: panic"):
			return outcome{http.StatusInternalServerError, true, internalError}
		case plaintext.Mentions(text, "process died in the call"), plaintext.Mentions(text, "connection lost in the call"),
			plaintext.Mentions(text, "process died before the call"):
			return outcome{http.StatusServiceUnavailable, true, processFailed}
		}
	}
	if o, ok := refusal(err); ok && !exited {
		return o
	}
	repeatable := has[*turn.Temporary](err)
	switch {
	case errors.Is(err, banyan.ErrReplyLost), has[*banyan.PanicError](err) && !undelivered && (!exited || exit.Delivered):
		return outcome{http.StatusInternalServerError, true, internalError}
	case errors.Is(err, banyan.ErrNotRegistered) && (undelivered || !exited),
		!exited && (isAny(err, defects...) || errors.Is(err, errors.ErrUnsupported) && (undelivered || repeatable)):
		return outcome{http.StatusInternalServerError, false, internalError}
	}
	for _, c := range unavailable {
		if isAny(err, c.errs...) {
			maybe := !undelivered && (c.effect == unknown || c.effect == partial && !repeatable)
			return outcome{http.StatusServiceUnavailable, maybe, c.text}
		}
	}
	nested, _ := errors.AsType[*banyan.NestedError](err)
	switch {
	case undelivered, repeatable:
		return outcome{http.StatusServiceUnavailable, false, serviceUnavailable}
	case nested != nil && errors.Is(nested.Err, banyan.ErrNotDelivered):
		return outcome{http.StatusServiceUnavailable, true, serviceUnavailable}
	case has[*fs.PathError](err), has[*banyan.RemoteError](err) && pathError.MatchString(text):
		return outcome{http.StatusInternalServerError, true, internalError}
	}
	return outcome{http.StatusUnprocessableEntity, false, publicText(err)}
}

// refusal recognizes the errors that are the fault of the request.
func refusal(err error) (outcome, bool) {
	declared, _ := errors.AsType[*statusError](err)
	large, _ := errors.AsType[*http.MaxBytesError](err)
	status, text := http.StatusUnprocessableEntity, ""
	switch {
	case declared != nil:
		status, text = declared.status, publicText(err)
	case large != nil:
		status, text = http.StatusRequestEntityTooLarge, fmt.Sprintf("the request body exceeds %d bytes", large.Limit)
	case errors.Is(err, dist.ErrTooLarge) && errors.Is(err, banyan.ErrNotDelivered):
		status, text = http.StatusRequestEntityTooLarge, "the request is too large"
	case errors.Is(err, carry.ErrTooLarge):
		status, text = http.StatusBadRequest, carry.ErrTooLarge.Error()
	case errors.Is(err, errSlowBody):
		status, text = http.StatusRequestTimeout, errSlowBody.Error()
	case errors.Is(err, place.ErrInvalidKey):
		status, text = http.StatusBadRequest, invalidKeyText
	case errors.Is(err, place.ErrInvalidEntityKey):
		status, text = http.StatusBadRequest, "invalid key: use 1 to 200 bytes of UTF-8"
	case errors.Is(err, place.ErrKeyReused):
		text = place.ErrKeyReused.Error()
	case isAny(err, place.ErrStateTooLarge, db.ErrTooLarge):
		text = "the result is too large to be stored"
	default:
		return outcome{}, false
	}
	return outcome{status, false, text}, true
}

var (
	// callPrefix matches what a banyan.OpError puts before its cause.
	callPrefix = regexp.MustCompile(`\b(?:call|cast|send)(?: \S+)? \(\S+\): `)
	pid        = regexp.MustCompile(`<[^<>\s]+@[^<>\s]+\.\d+\.\d+/\d+>`)
	pathError  = regexp.MustCompile(`(?:^|: )(?:open|read|write|stat|mkdir|remove|sync|close) /\S+: `)
)

// publicText is the text of a program's own error, without what the runtime has added to it.
func publicText(err error) string {
	text := err.Error()
	if has[*banyan.OpError](err) || pid.MatchString(text) {
		text = callPrefix.ReplaceAllString(text, "")
	}
	return pid.ReplaceAllString(text, "process")
}
