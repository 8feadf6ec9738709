// SPDX-License-Identifier: Apache-2.0

package service

import (
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/service/internal/admission"
)

var errTooManyConnections error = &failure.Declared{Status: http.StatusServiceUnavailable, Text: httpserve.TooManyConnections}

// withArrival records when the handshake of a WebSocket reached the node, so that its wait for admission does not make
// it newer than another. The age of the TCP connection would not do, because a proxy reuses connections.
func withArrival(r *http.Request) *http.Request {
	if len(r.Header["Upgrade"]) == 0 {
		return r
	}
	conn, _ := r.Context().Value(httpserve.ConnKey{}).(net.Conn)
	return r.WithContext(pressure.WithArrival(r.Context(), admission.Received(conn)))
}

// admit reports whether a request is to be handled. If so, it counts as in progress until x.leave is called. If not, it
// has been refused.
func (s *Service) admit(x *exchange, r *http.Request) bool {
	arrived := time.Now()
	t := s.admission.Enter(r.Context(), arrived)
	if t == 0 {
		s.refuse(x, r)
		return false
	}
	x.admission = &s.admission
	x.ticket.Store(uint64(t))
	if time.Since(arrived) < admission.CheckAfter {
		return true
	}
	if conn, _ := r.Context().Value(httpserve.ConnKey{}).(net.Conn); admission.HungUp(conn) {
		x.leave()
		x.abandoned = true
		s.refuse(x, r)
		return false
	}
	return true
}

// refuse sends the response at once, and may then keep the server from reading the connection.
func (s *Service) refuse(x *exchange, r *http.Request) {
	header := x.Header()
	header.Set("Content-Type", "application/json")
	header.Set("Content-Length", strconv.Itoa(len(admission.RefusalBody))) // the response is complete before the handler returns
	header.Set("Retry-After", "1")
	x.WriteHeader(http.StatusServiceUnavailable)
	_, _ = io.WriteString(x, admission.RefusalBody) // the client may have gone
	s.admission.AfterRefusal(s.ending, func() {
		if r.Context().Err() == nil { // otherwise even the response can wait
			x.Flush()
		}
	})
}
