// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// outcome is what a client may learn about an error.
type outcome struct {
	status    int
	maybe     bool // the request may have taken effect
	text      string
	code      string        // the name under which the error is registered, or ""
	throttled bool          // the client should pause before it retries
	pause     time.Duration // how long, if the error says
	expected  bool          // there is nothing to log
}

const internalError = "internal error"

func has[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// outcomeOf turns the verdict on an error into a status.
func outcomeOf(err error) outcome {
	v := placeHooks.Classify(err)
	if has[*banyan.ProcessError](err) { // its reason may be the fault of another message
		return failureOutcome(err, v)
	}
	o, refused := refusal(err, v)
	if !refused {
		o = failureOutcome(err, v)
	}
	o.code, o.pause = registeredName(err), v.After
	o.throttled = o.throttled || v.After > 0
	return o
}

func registeredName(err error) string {
	if declared := placeHooks.Classify(err).Declared(err); declared != nil {
		err = declared // it decides the status
	}
	code, _, _ := banyan.ErrorCode(err)
	return code
}

// failureOutcome is outcomeOf for an error that refusal does not recognize.
func failureOutcome(err error, v failure.Verdict) outcome {
	busy := outcome{status: http.StatusServiceUnavailable, throttled: true, expected: true}
	switch {
	case errors.Is(err, errStarting):
		busy.text = "the service is starting"
		return busy
	case v.Class == failure.Unavailable:
		return outcome{status: http.StatusServiceUnavailable, maybe: v.Maybe, text: v.Text, throttled: v.Throttled}
	case v.Class == failure.Internal:
		return outcome{status: http.StatusInternalServerError, maybe: v.Maybe, text: v.Text}
	}
	return plainRefusal(err)
}

func plainRefusal(err error) outcome {
	return outcome{status: http.StatusUnprocessableEntity, text: publicText(err), expected: true}
}

// responseTo is outcomeOf for the request that w answers.
func responseTo(w http.ResponseWriter, err error) outcome {
	v := placeHooks.Classify(err)
	if _, refused := refusal(err, v); !refused && isShortBody(w, err) {
		return plainRefusal(err)
	}
	o := outcomeOf(err)
	o.maybe = o.maybe || v.Maybe && v.Temporary // a declared status does not take doubt back
	return o
}

// refusal recognizes the errors that are the fault of the request.
func refusal(err error, v failure.Verdict) (outcome, bool) {
	declared := v.Declared(err)
	large, _ := errors.AsType[*http.MaxBytesError](err)
	status, text := http.StatusUnprocessableEntity, ""
	switch {
	case declared != nil:
		status, text = declared.Status, publicText(err)
		if v.Private {
			text = declared.Text
		}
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
	case errors.Is(err, place.ErrTaken):
		status, text = http.StatusConflict, cmp.Or(takenText.FindString(err.Error()), place.ErrTaken.Error())
	case errors.Is(err, place.ErrNoEntity):
		status, text = http.StatusNotFound, place.ErrNoEntity.Error()
	case errors.Is(err, place.ErrNoEntry):
		status, text = http.StatusNotFound, place.ErrNoEntry.Error()
	case errors.Is(err, workflow.ErrNotFound):
		status, text = http.StatusNotFound, workflow.ErrNotFound.Error()
	case errors.Is(err, workflow.ErrFinished):
		status, text = http.StatusConflict, workflow.ErrFinished.Error()
	case errors.Is(err, place.ErrInvalidPage):
		status, text = http.StatusBadRequest, "invalid cursor or limit"
	case errors.Is(err, place.ErrKeyReused):
		text = place.ErrKeyReused.Error()
	case v.Class == failure.Refusal && v.Text != "":
		text = v.Text
	default:
		return outcome{}, false
	}
	return outcome{status: status, text: text, throttled: declared != nil && declared.Temporary(), expected: true}, true
}

var (
	// callPrefix matches what a banyan.OpError puts before its cause.
	callPrefix = regexp.MustCompile(`\b(?:call|cast|send)(?: \S+)? \(\S+\): `)
	takenText  = regexp.MustCompile(`index "[^"]+": the value is taken`)
	pid        = regexp.MustCompile(`<[^<>\s]+@[^<>\s]+\.\d+\.\d+/\d+>`)
)

// publicText is the text of a program's own error, without what the runtime has added to it.
func publicText(err error) string {
	text := failure.Unmarked(err.Error())
	if has[*banyan.OpError](err) || pid.MatchString(text) {
		text = callPrefix.ReplaceAllString(text, "")
	}
	return pid.ReplaceAllString(text, "process")
}
