// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"encoding/json/jsontext"
	"math"
	"net/http"
	"strconv"

	"github.com/banyan-go/banyan/service/internal/outcome"
)

// Problem is the JSON body of a response with an error status.
type Problem struct {
	Error string `json:"error"`
	// Maybe reports that the request may have taken effect, so a repeat without an idempotency key may apply it twice.
	Maybe bool `json:"maybe"`
	// Code is the name under which [Error] or [banyan.RegisterError] registered the error, or "". Unlike the text,
	// it is stable. Banyan's own include place.taken, place.key_reused, place.invalid_key, place.state_too_large,
	// place.overloaded, place.outbox_full, place.index_incomplete and timeout.
	Code string `json:"code,omitempty"`
}

// Answer writes the result of a call as JSON, or a [Problem] for its error:
//
//	400  the key of the entity is invalid, or the idempotency key: see [Once]
//	408  the request body has stalled
//	413  the request body is too large
//	4xx  as declared with [Error], which also allows 503
//	422  any other error of the program, a request that cannot be parsed, a reused key, or a state that is too large
//	500  the program or its setup is wrong: a panic, an unregistered type, or an error of a file, of TLS or of SQL
//	503  a node, a process, the database or another system is unavailable, or the error is [place.Temporary].
//	     The request is safe to repeat
//	504  like 503, but a repeat of this POST or PATCH may take effect again
//
// The client sees the text that was declared with [Error], without what wraps it, and why its request cannot be parsed.
// For any other error the body has a fixed phrase, and the error is logged.
//
// The value is written as by encoding/json. A protobuf message with the opaque API, at any depth, is written as by
// protojson, with the field names of its .proto file. The same holds for [Stream] and [Events]. A type with its own
// MarshalJSON must call protojson for the opaque messages in it.
//
// A response that asks the client to slow down has a Retry-After header, unless w has one already: 1,
// or the delay of [place.NotNow].
//
// In an HTTP server of your own, Answer knows only the error, and never responds with 504, unless it runs in [Handle].
//
// Prefer [Handle]. Use Answer in a handler that needs w, for example to set a header, and call it last:
//
//	total, err := banyan.Call(r.Context(), carts.Of(r.PathValue("user")), AddItem{1})
//	service.Answer(w, total, err)
func Answer(w http.ResponseWriter, value any, err error) {
	if x := exchangeOf(w); x != nil && x.keyed != nil {
		err = cmp.Or(x.keyed.compareRest(), err)
	}
	if err != nil {
		writeProblem(w, responseTo(w, err), err)
		return
	}
	writeJSON(w, http.StatusOK, value)
}

func writeProblem(w http.ResponseWriter, o outcome.Outcome, err error) {
	if o.Throttled && w.Header().Get("Retry-After") == "" {
		seconds := max(math.Ceil(o.Pause.Seconds()), 1)
		w.Header().Set("Retry-After", strconv.FormatFloat(seconds, 'f', 0, 64))
	}
	outcome.Log(o, err)
	writeJSON(w, o.Status, Problem{Error: o.Text, Maybe: o.Maybe, Code: o.Code})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	text, err := marshalJSON(body, jsontext.EscapeForHTML(false)) // it is no page
	if err != nil {
		status = http.StatusInternalServerError
		outcome.Log(outcome.Outcome{Status: status, Text: outcome.InternalError}, err)
		text, _ = marshalJSON(Problem{Error: outcome.InternalError, Maybe: true}) // text always can
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(text, '\n')) // who asked may have gone
}

// responseTo is outcome.Of for the request that w answers.
func responseTo(w http.ResponseWriter, err error) outcome.Outcome {
	o := outcome.Of(err)
	v := placeHooks.Classify(err)
	o.Maybe = o.Maybe || v.Maybe && v.Temporary // a declared status does not take doubt back
	x := exchangeOf(w)
	if x == nil {
		return o
	}
	if text := x.parseFailure(err); text != "" && !outcome.IsRefusal(err) {
		o = outcome.Outcome{Status: http.StatusUnprocessableEntity, Text: text, Expected: true}
	}
	o.Maybe = o.Maybe || x.effects.Maybe()
	if o.Status == http.StatusServiceUnavailable && o.Maybe && !x.isRepeatable() {
		o.Status = http.StatusGatewayTimeout
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.failure = err
	return o
}
