// SPDX-License-Identifier: Apache-2.0

package httpserve

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// A client must send or read this many bytes within Limits.StallTimeout.
const (
	readQuantum  = 4 << 10
	WriteQuantum = 32 << 10
)

// ErrSlowBody is the error of reading a request body that has stalled.
var ErrSlowBody = errors.New("the request body did not arrive in time")

// ExchangeKey is the context key of the value that embeds a request's [Exchange].
type ExchangeKey struct{}

// Unlimited lifts the limits of the requests of h.
func Unlimited(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if x, ok := r.Context().Value(ExchangeKey{}).(interface{ lift() }); ok {
			x.lift()
		}
		h.ServeHTTP(w, r)
	})
}

// Exchange is a request and its response under [Limits]. The deadlines of the connection are renewed before each read
// and write, so the time that the handler takes between them is not counted. There is no read deadline after the end of
// the body: when one expires, the server cancels the request.
type Exchange struct {
	http.ResponseWriter
	conn   *http.ResponseController
	status atomic.Int32 // 0 until the header is written
	body   limitedBody

	mu      sync.Mutex // a handler may leave a goroutine behind, as http.TimeoutHandler does
	maxBody int64
	// read and write are the timeouts. Each is 0 once it does not apply, or the handler has set a deadline of its own.
	read, write time.Duration
	lifted      bool
}

// Begin makes x the writer of a request, and replaces the body of r, which must be a copy of the server's request.
func (x *Exchange) Begin(w http.ResponseWriter, r *http.Request, l Limits) {
	x.ResponseWriter = w
	x.conn = http.NewResponseController(w)
	x.maxBody = l.MaxBody
	x.write = l.StallTimeout
	if r.Body != nil && r.Body != http.NoBody {
		x.read = l.StallTimeout
		x.body = limitedBody{ReadCloser: r.Body, x: x, declared: r.ContentLength}
		r.Body = &x.body
	}
}

// End must be called with the request of Begin when its handler has returned.
func (x *Exchange) End(r *http.Request) {
	x.beforeWrite() // the server flushes
	x.mu.Lock()
	x.read, x.write = 0, 0 // the connection may serve another request
	x.mu.Unlock()
	if r.MultipartForm != nil { // the server sees only the original request
		_ = r.MultipartForm.RemoveAll()
	}
}

// Status returns the status of the response, or 0 until its header is written.
func (x *Exchange) Status() int { return int(x.status.Load()) }

// Lifted reports whether [Unlimited] or Hijack has lifted the limits.
func (x *Exchange) Lifted() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.lifted
}

// MaxBody returns the size limit of the body, or 0 if it has none.
func (x *Exchange) MaxBody() int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.maxBody
}

func (x *Exchange) lift() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.read > 0 {
		_ = x.conn.SetReadDeadline(time.Time{}) // a test's recorder has no deadlines
	}
	if x.write > 0 {
		_ = x.conn.SetWriteDeadline(time.Time{})
	}
	x.maxBody = 0
	x.read = 0
	x.write = 0
	x.lifted = true
}

// beforeWrite renews both deadlines, because the server reads the rest of the body before it sends the header.
func (x *Exchange) beforeWrite() {
	x.mu.Lock()
	defer x.mu.Unlock()
	now := time.Now()
	if x.read > 0 {
		_ = x.conn.SetReadDeadline(now.Add(x.read))
	}
	if x.write > 0 {
		_ = x.conn.SetWriteDeadline(now.Add(x.read + x.write))
	}
}

// WriteHeader records the status.
func (x *Exchange) WriteHeader(status int) {
	x.ResponseWriter.WriteHeader(status)
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		x.status.CompareAndSwap(0, int32(status))
	}
}

// Write renews the deadline for each WriteQuantum.
func (x *Exchange) Write(p []byte) (n int, err error) {
	x.status.CompareAndSwap(0, http.StatusOK)
	for first := true; err == nil && (first || n < len(p)); first = false {
		x.beforeWrite()
		var written int
		written, err = x.ResponseWriter.Write(p[n:min(n+WriteQuantum, len(p))])
		n += written
	}
	x.afterWrite()
	return n, err
}

// afterWrite clears the read deadline, which must not expire while a response streams.
func (x *Exchange) afterWrite() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.read > 0 {
		_ = x.conn.SetReadDeadline(time.Time{})
	}
}

// FlushError is called by http.ResponseController.
func (x *Exchange) FlushError() error {
	x.status.CompareAndSwap(0, http.StatusOK)
	x.beforeWrite()
	defer x.afterWrite()
	return x.conn.Flush()
}

// Flush implements http.Flusher.
func (x *Exchange) Flush() { _ = x.FlushError() }

// Hijack implements http.Hijacker. It lifts the limits.
func (x *Exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	x.lift()
	x.status.CompareAndSwap(0, http.StatusSwitchingProtocols)
	return x.conn.Hijack()
}

// SetReadDeadline replaces the stall timeout of the request.
func (x *Exchange) SetReadDeadline(t time.Time) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.read = 0
	return x.conn.SetReadDeadline(t)
}

// SetWriteDeadline replaces the stall timeout of the response.
func (x *Exchange) SetWriteDeadline(t time.Time) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.write = 0
	return x.conn.SetWriteDeadline(t)
}

// CloseNotify is for routers that assert http.CloseNotifier.
func (x *Exchange) CloseNotify() <-chan bool {
	if n, ok := x.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return n.CloseNotify()
	}
	return nil
}

// WriteString implements io.StringWriter.
func (x *Exchange) WriteString(s string) (int, error) { return x.Write([]byte(s)) }

// ReadFrom implements io.ReaderFrom.
func (x *Exchange) ReadFrom(r io.Reader) (int64, error) { return io.Copy(struct{ io.Writer }{x}, r) }

// Unwrap is called by http.ResponseController.
func (x *Exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

type limitedBody struct {
	io.ReadCloser
	x        *Exchange
	declared int64 // Content-Length, or -1

	read   int64
	waited time.Duration // for the current quantum
	err    error
}

// Close reads the rest of the body.
func (b *limitedBody) Close() error {
	b.x.beforeWrite()
	defer b.x.afterWrite()
	return b.ReadCloser.Close()
}

func (b *limitedBody) Read(p []byte) (n int, err error) {
	x, began := b.x, time.Now()
	x.mu.Lock()
	limit := x.maxBody
	if b.err == nil && limit > 0 && b.declared > limit {
		b.err = &http.MaxBytesError{Limit: limit}
	}
	if b.err == nil && x.read > 0 {
		_ = x.conn.SetReadDeadline(began.Add(x.read - b.waited))
	}
	x.mu.Unlock()
	if b.err != nil {
		return 0, b.err
	}
	n, err = b.ReadCloser.Read(p)
	b.waited += time.Since(began)
	if (b.read+int64(n))/readQuantum > b.read/readQuantum {
		b.waited = 0
	}
	b.read += int64(n)
	switch {
	case limit > 0 && b.read > limit:
		n, err = n-int(b.read-limit), &http.MaxBytesError{Limit: limit}
	case err == io.EOF:
		x.endOfBody(time.Time{})
	case errors.Is(err, os.ErrDeadlineExceeded):
		x.endOfBody(began) // the server must not wait for the rest again
		err = fmt.Errorf("%w: %w", ErrSlowBody, os.ErrDeadlineExceeded)
	}
	b.err = err
	return n, err
}

func (x *Exchange) endOfBody(deadline time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.read > 0 {
		_ = x.conn.SetReadDeadline(deadline)
		x.read = 0
	}
}
