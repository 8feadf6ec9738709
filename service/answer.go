// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

// Problem is the body of an answer to what could not be done.
type Problem struct {
	Error string `json:"error"`
	// Maybe: it may have been done all the same, so who repeats it may do it twice.
	Maybe bool `json:"maybe"`
}

// Answer writes what a call has given as JSON, or what it has failed with:
//
//	400  the key of the entity is invalid, or the idempotency key: see [Once]
//	4xx  as declared with [Error]
//	422  the process has answered with an error, the key was used for another message, or the state is too large
//	503  the runtime could not carry it out now. Problem.Maybe says whether it may have been done.
//	     If an outbox is full or an index is being built, the response has a Retry-After header
//	500  the program is wrong: a type is not registered, the destination takes no key, or JSON cannot have the value
//
// A handler of HTTP calls it last:
//
//	total, err := banyan.Call(r.Context(), carts.Of(r.PathValue("user")), AddItem{1})
//	service.Answer(w, total, err)
func Answer(w http.ResponseWriter, value any, err error) { //lint:any what JSON can have
	status, body := http.StatusOK, value
	if err != nil {
		var maybe bool
		status, maybe = outcome(err)
		body = Problem{err.Error(), maybe}
		if status == http.StatusBadRequest && errors.Is(err, place.ErrInvalidKey) {
			body = Problem{Error: invalidKeyText}
		}
		if status == http.StatusServiceUnavailable && (errors.Is(err, place.ErrOutboxFull) || errors.Is(err, place.ErrIndexIncomplete)) {
			w.Header().Set("Retry-After", "1")
		}
	}
	writeJSON(w, status, body)
}

func writeJSON(w http.ResponseWriter, status int, body any) { //lint:any what JSON can have
	var text bytes.Buffer
	out := json.NewEncoder(&text)
	out.SetEscapeHTML(false) // it is no page
	if err := out.Encode(body); err != nil {
		status = http.StatusInternalServerError
		text.Reset()
		_ = json.NewEncoder(&text).Encode(Problem{"the answer cannot be written: " + err.Error(), true}) // text always can
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(text.Bytes()) // who asked may have gone
}

// outcome is the status for an error, and whether what was asked for may have been done.
func outcome(err error) (status int, maybe bool) {
	_, exited := errors.AsType[*banyan.ProcessError](err) // its reason may be the fault of another message
	_, repeatable := errors.AsType[*turn.Temporary](err)
	mistake := errors.Is(err, banyan.ErrNotRegistered) || errors.Is(err, errors.ErrUnsupported) && !exited
	declared, _ := errors.AsType[*statusError](err)
	switch {
	case !exited && declared != nil:
		return declared.status, false
	case errors.Is(err, banyan.ErrReplyLost):
		return http.StatusInternalServerError, true
	case mistake && (repeatable || errors.Is(err, banyan.ErrNotDelivered)):
		return http.StatusInternalServerError, false
	case !exited && (errors.Is(err, place.ErrInvalidKey) || errors.Is(err, place.ErrInvalidEntityKey)):
		return http.StatusBadRequest, false
	case !exited && (errors.Is(err, place.ErrKeyReused) || errors.Is(err, place.ErrStateTooLarge)):
		return http.StatusUnprocessableEntity, false
	case errors.Is(err, banyan.ErrNotDelivered):
		return http.StatusServiceUnavailable, false
	}
	for _, e := range []error{banyan.ErrTimeout, banyan.ErrDied, banyan.ErrNoConnection, place.ErrStale,
		db.ErrNoQuorum, db.ErrUnknown, context.DeadlineExceeded, context.Canceled} {
		if errors.Is(err, e) {
			return http.StatusServiceUnavailable, true
		}
	}
	if repeatable || errors.Is(err, place.ErrOutboxFull) || errors.Is(err, place.ErrIndexIncomplete) {
		return http.StatusServiceUnavailable, false
	}
	return http.StatusUnprocessableEntity, false
}
