// SPDX-License-Identifier: Apache-2.0

package service

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

const (
	quietTime = 15 * time.Second // proxies close what is silent for longer
	writeTime = 10 * time.Second // a reader who takes nothing for so long has gone
)

// quietTimer returns the timer for the comments of an idle stream. A simulation skips them.
func quietTimer(r *http.Request, d time.Duration) *doze.Timer {
	var clock *doze.Clock
	if node := banyan.NodeOf(r.Context()); node != nil {
		clock = doze.Of(node)
	}
	return clock.NewTimer(d)
}

// Events serves each value from a channel as a server-sent event in JSON, which a page reads with EventSource. It
// returns when news is closed, when the client has disconnected, and when the node drains: see [UntilDrain]. A browser
// then reconnects.
//
// Use Events for a channel, whose values may repeat. For the states of an entity or the entries of a log, use [Stream].
//
//	mux.HandleFunc("GET /prices", func(w http.ResponseWriter, r *http.Request) { service.Events(w, r, prices) })
func Events[T any](w http.ResponseWriter, r *http.Request, news <-chan T) {
	ctx, cancel := UntilDrain(r.Context())
	defer cancel()
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the events back
	out := http.NewResponseController(w)
	silent := quietTimer(r, quietTime)
	defer silent.Stop()
	for text := ":\n\n"; ; { // a comment first, so that the reader knows that it is connected
		_ = out.SetWriteDeadline(time.Now().Add(writeTime)) // not every writer has one
		if _, err := fmt.Fprint(w, text); err != nil || out.Flush() != nil {
			return
		}
		_ = out.SetWriteDeadline(time.Time{}) // HTTP/2 resets an idle stream at its deadline
		if r.Method == http.MethodHead {      // net/http discards the body, and the client sends its next request
			return
		}
		select {
		case v, more := <-news:
			if !more {
				return
			}
			data, err := marshalJSON(v)
			if err != nil {
				outcome.Log(outcome.Outcome{Status: http.StatusInternalServerError, Text: outcome.InternalError}, err)
				data, _ = json.Marshal(Problem{Error: "the event cannot be written", Maybe: true}) // text always can
			}
			text = "data: " + string(data) + "\n\n"
		case <-silent.C:
			silent.Reset(quietTime)
			text = ":\n\n"
		case <-ctx.Done():
			return
		}
	}
}
