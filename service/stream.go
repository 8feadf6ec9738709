// SPDX-License-Identifier: Apache-2.0

package service

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// Stream serves a sequence of states as server-sent events, which a page reads with EventSource. Each event has a state
// as JSON. The sequence is read in another goroutine, and must end when the context of the request is done:
//
//	service.Stream(w, r, wallets.Watch(r.Context(), key))
//
// The id of an event is a hash of its data, so a browser that reconnects, to any node, gets the current state unless it
// has that already. A state that equals the last one is not sent. An idle stream sends a comment every 15 seconds.
//
// For the entries of place.KeyLog.Follow, the id is the cursor. Pass the header Last-Event-ID to Follow, and a browser
// gets each entry once.
//
// If the sequence fails, Stream sends an event of the type "problem" with a [Problem]. It then returns, as it does when
// the node drains (see [UntilDrain]) or the client reads nothing for 10 seconds, and the browser reconnects after a
// second. An error before the first state is an ordinary [Answer], unless it is temporary.
//
// For place.ErrGap the event has the type "gap", also before the first entry. Its id is a cursor with which the browser
// continues at the oldest entry that the log still has.
//
// Use [Events] for messages that must not be skipped when they repeat.
func Stream[T any](w http.ResponseWriter, r *http.Request, sequence iter.Seq2[T, error]) {
	ctx, cancel := UntilDrain(r.Context())
	type next struct {
		data []byte
		id   string
		err  error
	}
	states := make(chan next)
	defer cancel()
	go func() { // exits with the request
		defer close(states)
		send := func(n next) bool {
			select {
			case states <- n:
				return n.err == nil
			case <-ctx.Done():
				return false
			}
		}
		if p := guard.Call(func() { // net/http recovers only in the handler's own goroutine
			for state, err := range sequence {
				var data []byte
				if err == nil {
					data, err = marshalJSON(state)
					if err != nil {
						err = fmt.Errorf("%w: the state cannot be written as JSON: %w", banyan.ErrReplyLost, err)
					}
				}
				var id string
				if entry, ok := any(state).(interface{ LogCursor() string }); ok && err == nil {
					id = entry.LogCursor()
				} else {
					id = fmt.Sprintf("%.8x", sha256.Sum256(data))
				}
				if !send(next{data, id, err}) {
					return
				}
			}
		}); p != nil {
			send(next{err: fmt.Errorf("stream: %w", &banyan.PanicError{Value: p.Value, Stack: p.Stack})})
		}
	}()

	out, began := eventWriter{w: w}, time.Now()
	last := r.Header.Get("Last-Event-ID")
	quiet := quietTimer(r, time.Second) // then the header is sent, if no state has come
	defer quiet.Stop()
	for ok := true; ok && !(out.begun && r.Method == http.MethodHead); { // net/http discards the body of HEAD
		select {
		case n, more := <-states:
			switch id := n.id; {
			case !more:
				out.write("")
				return
			case n.err != nil && errors.Is(n.err, r.Context().Err()):
				return // the sequence can see the end of the request before ctx does
			case n.err != nil:
				out.fail(n.err)
				return
			case id == last:
				ok = out.write("")
			default:
				ok, last = out.write("id: "+id+"\ndata: "+string(n.data)+"\n\n"), id
			}
		case <-quiet.C:
			quiet.Reset(quietTime)
			if time.Since(began) >= quietTime {
				ok = out.write(":\n\n")
			} else {
				ok = out.write("")
			}
		case <-ctx.Done():
			if r.Context().Err() == nil { // the node drains, and the browser reconnects only after a header
				out.write("")
			}
			return
		}
	}
}

// eventWriter sends the header of a stream with its first write.
type eventWriter struct {
	w     http.ResponseWriter
	begun bool
}

// write reports whether the reader is still there.
func (e *eventWriter) write(text string) bool {
	if !e.begun {
		e.w.Header().Set("Content-Type", "text/event-stream")
		e.w.Header().Set("Cache-Control", "no-store")
		e.w.Header().Set("X-Accel-Buffering", "no") // for nginx
		e.begun, text = true, "retry: 1000\n\n"+text
	}
	out := http.NewResponseController(e.w)
	_ = out.SetWriteDeadline(time.Now().Add(writeTime)) // not every writer has one
	_, err := fmt.Fprint(e.w, text)
	defer out.SetWriteDeadline(time.Time{}) // HTTP/2 resets an idle stream at its deadline
	return err == nil && out.Flush() == nil
}

// gapError is how place.KeyLog.Follow reports place.ErrGap.
type gapError interface {
	error
	CursorAfterGap() string
}

// fail reports an error. EventSource does not reconnect after any status but 200.
func (e *eventWriter) fail(err error) {
	o := outcome.Of(err)
	event := "event: problem\n"
	if gap, ok := errors.AsType[gapError](err); ok { // with its old cursor, the browser would meet the gap again
		event = "event: gap\nid: " + gap.CursorAfterGap() + "\n"
	} else if !e.begun && o.Status != http.StatusServiceUnavailable {
		writeProblem(e.w, o, err)
		return
	}
	outcome.Log(o, err)
	data, _ := json.Marshal(Problem{Error: o.Text, Code: o.Code}) // text cannot fail
	e.write(event + "data: " + string(data) + "\n\n")
}
