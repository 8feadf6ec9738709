// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"bufio"
	"context"
	"net"
	"sync"

	"github.com/banyan-go/banyan/internal/httpserve"
)

// exchange is the response writer of one request. It notices when the response becomes a stream.
type exchange struct {
	httpserve.Exchange
	server *httpServer
	cancel context.CancelCauseFunc // of the request
	batch  *httpserve.Handlers     // counts the request until it becomes a stream or finishes

	leaving sync.Once         // of batch
	stream  *httpserve.Stream // nil unless it has become one; written under leaving
}

// beginStream keeps a drain from waiting for the request, and lets it cancel the request instead.
func (x *exchange) beginStream() {
	x.leaving.Do(func() {
		x.stream = x.server.streams.Add(x.cancel)
		x.batch.Add(-1)
	})
}

// finish is called when the handler has returned.
func (x *exchange) finish() {
	x.leaving.Do(func() { x.batch.Add(-1) })
	if x.stream != nil {
		x.server.streams.Remove(x.stream)
	}
}

// FlushError is called by http.ResponseController.
func (x *exchange) FlushError() error {
	if httpserve.IsEventStream(x.Header()) {
		x.beginStream()
	}
	return x.Exchange.FlushError()
}

// Flush implements http.Flusher.
func (x *exchange) Flush() { _ = x.FlushError() }

// Hijack implements http.Hijacker.
func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := x.Exchange.Hijack()
	if err != nil {
		return nil, nil, err
	}
	x.beginStream()
	return &socket{conn, context.AfterFunc(x.server.sockets, func() { _ = conn.Close() })}, buffers, nil
}

// socket is a hijacked connection. It closes with its server, even if the handler has passed it on and returned.
type socket struct {
	net.Conn
	release func() bool
}

// CloseWrite is for handlers that forward a half-close, as a proxy does.
func (s *socket) CloseWrite() error {
	if conn, ok := s.Conn.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return nil
}

// Close closes the connection.
func (s *socket) Close() error {
	s.release()
	return s.Conn.Close()
}
