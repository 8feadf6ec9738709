// SPDX-License-Identifier: Apache-2.0

package outcome

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// Outcome is what a client may learn about an error.
type Outcome struct {
	Status    int
	Maybe     bool // the request may have taken effect
	Text      string
	Code      string        // the name under which the error is registered, or ""
	Throttled bool          // the client should pause before it retries
	Pause     time.Duration // how long, if the error says
	Expected  bool          // there is nothing to log
}

const (
	InternalError = failure.TextInternal
	// Undeclared stands for the text of an error that the program has not declared.
	Undeclared = "the request failed"
)

// Has reports whether err wraps an E.
func Has[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// Of turns the verdict on an error into a status.
func Of(err error) Outcome {
	v := placeHooks.Classify(err)
	if Has[*banyan.ProcessError](err) || v.Exit { // its reason may be the fault of another message
		return failureOutcome(err, v)
	}
	o, refused := refusal(err, v)
	if !refused {
		o = failureOutcome(err, v)
	}
	o.Code, o.Pause = RegisteredName(err), v.After
	o.Throttled = o.Throttled || v.After > 0
	return o
}

// RegisteredName returns the code of an error, or "".
func RegisteredName(err error) string {
	if declared := placeHooks.Classify(err).Declared(err); declared != nil {
		err = declared // it decides the status
	}
	code, _, _ := banyan.ErrorCode(err)
	return code
}

// failureOutcome is Of for an error that refusal does not recognize.
func failureOutcome(err error, v failure.Verdict) Outcome {
	busy := Outcome{Status: http.StatusServiceUnavailable, Throttled: true, Expected: true}
	switch {
	case errors.Is(err, ErrStarting):
		busy.Text = "the service is starting"
		return busy
	case v.Class == failure.Unavailable:
		return Outcome{Status: http.StatusServiceUnavailable, Maybe: v.Maybe, Text: v.Text, Throttled: v.Throttled}
	case v.Class == failure.Internal:
		return Outcome{Status: http.StatusInternalServerError, Maybe: v.Maybe, Text: v.Text}
	}
	// It may be an I/O error or a timeout that has lost its type, so it does not prove that nothing has happened.
	return Outcome{Status: http.StatusUnprocessableEntity, Maybe: true, Text: Undeclared}
}

// IsUndeclared reports whether the outcome is that of an error of the program that has no status.
func (o Outcome) IsUndeclared() bool {
	return o.Status == http.StatusUnprocessableEntity && !o.Expected
}

// IsRefusal reports whether an error is known to be the fault of the request.
func IsRefusal(err error) bool {
	_, refused := refusal(err, placeHooks.Classify(err))
	return refused
}

// refusal recognizes the errors that are the fault of the request.
func refusal(err error, v failure.Verdict) (Outcome, bool) {
	declared := v.Declared(err)
	large, _ := errors.AsType[*http.MaxBytesError](err)
	status, text := http.StatusUnprocessableEntity, ""
	public := ""
	if v.Class == failure.Refusal {
		public = v.Text
	}
	switch {
	case declared != nil:
		status, text = declared.Status, declared.Text // what wraps it may quote anything
	case large != nil:
		status, text = http.StatusRequestEntityTooLarge, fmt.Sprintf("the request body exceeds %d bytes", large.Limit)
	case errors.Is(err, dist.ErrTooLarge) && errors.Is(err, banyan.ErrNotDelivered):
		status, text = http.StatusRequestEntityTooLarge, "the request is too large"
	case errors.Is(err, carry.ErrTooLarge):
		status, text = http.StatusBadRequest, carry.ErrTooLarge.Error()
	case errors.Is(err, httpserve.ErrSlowBody):
		status, text = http.StatusRequestTimeout, httpserve.ErrSlowBody.Error()
	case errors.Is(err, place.ErrInvalidKey):
		status, text = http.StatusBadRequest, invalidKeyText
	case errors.Is(err, place.ErrInvalidEntityKey):
		status, text = http.StatusBadRequest, cmp.Or(public, "invalid key: use 1 to 200 bytes of UTF-8")
	case errors.Is(err, place.ErrTaken):
		status, text = http.StatusConflict, cmp.Or(public, place.ErrTaken.Error())
	case errors.Is(err, place.ErrNoEntity):
		status, text = http.StatusNotFound, place.ErrNoEntity.Error()
	case errors.Is(err, place.ErrNoEntry):
		status, text = http.StatusNotFound, place.ErrNoEntry.Error()
	case errors.Is(err, place.ErrGap):
		status, text = http.StatusGone, place.ErrGap.Error()
	case errors.Is(err, workflow.ErrNotFound):
		status, text = http.StatusNotFound, workflow.ErrNotFound.Error()
	case errors.Is(err, workflow.ErrFinished):
		status, text = http.StatusConflict, workflow.ErrFinished.Error()
	case errors.Is(err, place.ErrInvalidPage):
		status, text = http.StatusBadRequest, "invalid cursor or limit"
	case errors.Is(err, place.ErrKeyReused):
		text = place.ErrKeyReused.Error()
	case public != "":
		text = public
	case v.Class == failure.Refusal && errors.Is(err, workflow.ErrCanceled):
		text = workflow.ErrCanceled.Error()
	case v.Class == failure.Refusal && errors.Is(err, workflow.ErrTimeout):
		text = workflow.ErrTimeout.Error()
	default:
		return Outcome{}, false
	}
	return Outcome{Status: status, Text: text, Throttled: declared != nil && declared.Temporary(), Expected: true}, true
}
