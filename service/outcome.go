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
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

// outcome is what a client may learn about an error.
type outcome struct {
	status int
	maybe  bool // the request may have taken effect
	text   string
}

// cause is a class of errors with its public text.
type cause struct {
	text  string
	maybe bool // unless the message is known not to have been delivered
	errs  []error
}

// unavailable lists the failures after which a request can succeed, those that may have had an effect first.
var unavailable = []cause{
	{"the database is unavailable", true, []error{db.ErrNoQuorum, db.ErrUnknown, db.ErrDead}},
	{"the request timed out", true, []error{banyan.ErrTimeout, context.DeadlineExceeded}},
	{"the request was canceled", true, []error{context.Canceled}},
	{"a node or process failed", true, []error{banyan.ErrDied, banyan.ErrNoConnection, banyan.ErrKilled, place.ErrStale}},
	{"the service is starting", false, []error{errStarting}},
	{"the node is overloaded", false, []error{errOverloaded, banyan.ErrMailboxFull, banyan.ErrNodeBusy, banyan.ErrLinkFull,
		banyan.ErrTooManyProcesses}},
	{"the database is busy", false, []error{db.ErrConflict}},
	{"the database is unavailable", true, []error{db.ErrClosed, db.ErrRecovering}},
	{"the outbox is full", false, []error{place.ErrOutboxFull}},
	{"an index is being built", false, []error{place.ErrIndexIncomplete}},
	{"the service is unavailable", false, []error{banyan.ErrNoProcess, banyan.ErrNodeStopped, banyan.ErrShutdown,
		banyan.ErrNotUnderstood, place.ErrNowhere, place.ErrNotStarted}},
}

// defects are mistakes in the program, which no client can avoid.
var defects = []error{banyan.ErrNotRegistered, banyan.ErrNoNode, banyan.ErrCallingSelf, db.ErrNoTable, db.ErrType,
	db.ErrReadOnly, db.ErrTxDone}

const internalError = "internal error"

func isAny(err error, targets ...error) bool {
	for _, t := range targets {
		if errors.Is(err, t) {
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
	if !exited {
		if o, ok := refusal(err); ok {
			return o
		}
	}
	undelivered := errors.Is(err, banyan.ErrNotDelivered)
	switch {
	case errors.Is(err, banyan.ErrReplyLost), has[*banyan.PanicError](err) && !undelivered && (!exited || exit.Delivered):
		return outcome{http.StatusInternalServerError, true, internalError}
	case errors.Is(err, banyan.ErrNotRegistered) && (undelivered || !exited),
		!exited && (isAny(err, defects...) || errors.Is(err, errors.ErrUnsupported) && (undelivered || has[*turn.Temporary](err))):
		return outcome{http.StatusInternalServerError, false, internalError}
	}
	for _, c := range unavailable {
		if isAny(err, c.errs...) {
			return outcome{http.StatusServiceUnavailable, c.maybe && !undelivered, c.text}
		}
	}
	nested, _ := errors.AsType[*banyan.NestedError](err)
	remote, _ := errors.AsType[*banyan.RemoteError](err)
	switch {
	case undelivered, has[*turn.Temporary](err), nested != nil && errors.Is(nested.Err, banyan.ErrNotDelivered):
		return outcome{http.StatusServiceUnavailable, false, "the service is unavailable"}
	case nested != nil && errors.Is(nested.Err, banyan.ErrDied):
		return outcome{http.StatusServiceUnavailable, true, "a node or process failed"}
	case remote != nil && strings.HasSuffix(remote.Text, context.DeadlineExceeded.Error()): // only its text crosses nodes
		return outcome{http.StatusServiceUnavailable, true, "the request timed out"}
	case has[*fs.PathError](err), remote != nil && pathError.MatchString(remote.Text):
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
