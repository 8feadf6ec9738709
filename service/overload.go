// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/internal/cpu"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/sysmon"
)

const overloaded sysmon.Kind = "overloaded"

const overloadedBody = `{"error":"the node is overloaded","maybe":false}` + "\n"

// checkAfter is the wait in the queue from which it is worth a system call to ask whether the client is still there.
const checkAfter = 50 * time.Millisecond

// connKey is the context key of a request's net.Conn.
type connKey struct{}

// admit reports whether a request is to be handled. If so, it counts as in progress until x.leave is called. If not, it
// has been refused.
func (s *Service) admit(x *exchange, r *http.Request) bool {
	arrived := time.Now()
	t := s.admission.enter(r.Context(), arrived)
	if t == 0 {
		s.refuse(x, r)
		return false
	}
	x.admission = &s.admission
	x.ticket.Store(uint64(t))
	if time.Since(arrived) < checkAfter {
		return true
	}
	if conn, _ := r.Context().Value(connKey{}).(net.Conn); hungUp(conn) {
		x.leave()
		x.abandoned = true
		s.refuse(x, r)
		return false
	}
	return true
}

// refuse sends the response at once, and may then keep the server from reading the connection: see refusalPace.
func (s *Service) refuse(x *exchange, r *http.Request) {
	header := x.Header()
	header.Set("Content-Type", "application/json")
	header.Set("Content-Length", strconv.Itoa(len(overloadedBody))) // the response is complete before the handler returns
	header.Set("Retry-After", "1")
	x.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(x, overloadedBody) // the client may have gone
	hold := s.refusals.refused(time.Now())
	if hold == 0 {
		return
	}
	if r.Context().Err() == nil { // otherwise even the response can wait
		x.Flush()
	}
	sleep(s.ending, hold)
	s.admission.gauge.Retries.Wait(s.ending)
}

// watchLoad starts admission control, and an alarm for refused requests. Call it before requests are served.
func (s *Service) watchLoad(m *sysmon.Monitor, queueTimeout time.Duration) {
	s.admission.start(pressure.Of(s.Node), queueTimeout)
	var w overloadWatch
	m.AddSource(func(now time.Time) []sysmon.Reading {
		return w.readings(now, s.admission.refused.Load(), s.admission.gauge.High())
	})
}

// overloadTime is how long an overload lasts after its last refusal.
const overloadTime = 10 * time.Second

// overloadWatch follows the refusals of one overload.
type overloadWatch struct {
	before, total uint64 // refusals before this overload, and so far
	lastRefusal   time.Time
	throttling    cpu.Throttling
	cause         string // "" unless the node has been throttled
}

func (w *overloadWatch) readings(now time.Time, refused uint64, high bool) []sysmon.Reading {
	if refused != w.total {
		w.total = refused
		w.lastRefusal = now
	}
	if high {
		w.cause = cmp.Or(w.throttling.Describe(), w.cause)
	}
	if now.Sub(w.lastRefusal) > overloadTime {
		w.before = refused
		if !high {
			w.cause = ""
		}
		return nil
	}
	text := fmt.Sprintf("the node is short of CPU, and has refused %d requests with status 503", refused-w.before)
	if w.cause != "" {
		text += ": " + w.cause
	}
	return []sysmon.Reading{{Kind: overloaded, On: "http", Over: true, Text: text, Advice: "Add nodes or CPU, or reduce the load."}}
}
