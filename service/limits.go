// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/effects"
	"github.com/banyan-go/banyan/internal/live"
	"github.com/banyan-go/banyan/service/internal/admission"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// httpLimits bound what a client can make a server hold. Zero means no limit.
type httpLimits struct {
	maxBody      int64
	stallTimeout time.Duration // for the header, each readQuantum of the body, and each writeQuantum of the response
	idleTimeout  time.Duration
	foreign      bool // the server is not that of the service
}

const (
	readQuantum  = 4 << 10
	writeQuantum = 32 << 10
)

// Unlimited exempts a route from -http-max-body and -http-stall-timeout, for large uploads and request streams. The
// handler should then set its own limits. A response may take any time as long as its client reads, so [Stream] and
// [Events] do not need it.
//
//	mux.Handle("PUT /videos/{id}", service.Unlimited(upload))
func Unlimited(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if x, ok := r.Context().Value(exchangeKey{}).(*exchange); ok {
			x.lift()
		}
		h.ServeHTTP(w, r)
	})
}

type exchangeKey struct{}

// exchange is a request and its response under httpLimits. The deadlines of the connection are renewed before each read
// and write, so the time that the handler takes between them is not counted. There is no read deadline after the end of
// the body: when one expires, the server cancels the request.
type exchange struct {
	http.ResponseWriter
	conn   *http.ResponseController
	status atomic.Int32 // 0 until the header is written
	// ticket is 0 unless the request counts as in progress for admission, which is set before it.
	admission *admission.Control
	ticket    atomic.Uint64
	abandoned bool // the client had hung up before the handler began
	// counts is nil unless a route of the program has the request. counted is the one among them that includes it.
	counts  *live.Counts
	counted atomic.Pointer[atomic.Int64]

	mu      sync.Mutex // a handler may leave a goroutine behind, as http.TimeoutHandler does
	maxBody int64
	// read and write are the timeouts. Each is 0 once it does not apply, or the handler has set a deadline of its own.
	read, write time.Duration

	lifted bool
	keyed  *keyedRequest // nil without a valid Idempotency-Key; never changes
	runs   []func(error) // end the runs of a keyed request

	// These never change.
	url        *url.URL
	foreign    bool // see httpLimits
	idempotent bool // by its method
	safe       bool // likewise

	// client is that of the first OnceFor. It is the user of the request, unless that has sent something before.
	client  atomic.Pointer[string]
	effects effects.Record
	failure error // that the response reports, or nil
	body    bodyRecord
}

func withLimits(h http.Handler, l httpLimits) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := &exchange{ResponseWriter: w, conn: http.NewResponseController(w), maxBody: l.maxBody, write: l.stallTimeout}
		x.url = r.URL
		x.foreign = l.foreign
		x.idempotent = r.Method != http.MethodPost && r.Method != http.MethodPatch
		x.safe = r.Method == http.MethodGet || r.Method == http.MethodHead
		r = withArrival(r)
		r = r.WithContext(effects.With(context.WithValue(r.Context(), exchangeKey{}, x), &x.effects))
		if r.Body != nil && r.Body != http.NoBody {
			x.read, r.Body = l.stallTimeout, &limitedBody{ReadCloser: r.Body, x: x, declared: r.ContentLength}
		} else {
			x.body.failure = io.EOF
		}
		if key, _ := idempotencyKey(r.Header); key != "" {
			x.keyed = newKeyedRequest(x, r, key)
		}
		defer func() {
			x.beforeWrite() // the server flushes
			x.mu.Lock()
			x.read, x.write = 0, 0 // the connection may serve another request
			x.mu.Unlock()
			if r.MultipartForm != nil { // the server sees only the original request
				_ = r.MultipartForm.RemoveAll()
			}
		}()
		h.ServeHTTP(x, r)
	})
}

func (x *exchange) lift() {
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
func (x *exchange) beforeWrite() {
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

func (x *exchange) WriteHeader(status int) {
	x.ResponseWriter.WriteHeader(status)
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		x.status.CompareAndSwap(0, int32(status))
	}
}

func (x *exchange) Write(p []byte) (n int, err error) {
	x.status.CompareAndSwap(0, http.StatusOK)
	for first := true; err == nil && (first || n < len(p)); first = false {
		x.beforeWrite()
		var written int
		written, err = x.ResponseWriter.Write(p[n:min(n+writeQuantum, len(p))])
		n += written
	}
	x.afterWrite()
	return n, err
}

// afterWrite clears the read deadline, which must not expire while a response streams.
func (x *exchange) afterWrite() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.read > 0 {
		_ = x.conn.SetReadDeadline(time.Time{})
	}
}

// leave ends the request for admission control. A stream or socket does that with its first response: it may stay open
// for days, and uses hardly any CPU.
func (x *exchange) leave() {
	if t := x.ticket.Swap(0); t != 0 {
		x.admission.Leave(admission.Ticket(t))
	}
}

// notCounted is in exchange.counted once the handler has returned.
var notCounted atomic.Int64

// beginStream counts the request as a socket or an event stream, until endStream.
func (x *exchange) beginStream(count *atomic.Int64) {
	if x.counted.CompareAndSwap(nil, count) {
		count.Add(1)
	}
}

func (x *exchange) endStream() {
	if count := x.counted.Swap(&notCounted); count != nil {
		count.Add(-1)
	}
}

func isEventStream(h http.Header) bool {
	return strings.HasPrefix(h.Get("Content-Type"), "text/event-stream")
}

func (x *exchange) FlushError() error {
	x.leave()
	if x.counts != nil && x.counted.Load() == nil && isEventStream(x.Header()) {
		x.beginStream(&x.counts.EventStreams)
	}
	x.status.CompareAndSwap(0, http.StatusOK)
	x.beforeWrite()
	defer x.afterWrite()
	return x.conn.Flush()
}

func (x *exchange) Flush() { _ = x.FlushError() }

func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	x.leave()
	x.lift()
	if x.counts != nil {
		x.beginStream(&x.counts.Sockets)
	}
	x.status.CompareAndSwap(0, http.StatusSwitchingProtocols)
	return x.conn.Hijack()
}

func (x *exchange) SetReadDeadline(t time.Time) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.read = 0
	return x.conn.SetReadDeadline(t)
}

func (x *exchange) SetWriteDeadline(t time.Time) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.write = 0
	return x.conn.SetWriteDeadline(t)
}

// CloseNotify is for routers that assert http.CloseNotifier.
func (x *exchange) CloseNotify() <-chan bool {
	if n, ok := x.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return n.CloseNotify()
	}
	return nil
}

func (x *exchange) WriteString(s string) (int, error) { return x.Write([]byte(s)) }

func (x *exchange) ReadFrom(r io.Reader) (int64, error) { return io.Copy(struct{ io.Writer }{x}, r) }

func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

type limitedBody struct {
	io.ReadCloser
	x        *exchange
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
		err = fmt.Errorf("%w: %w", outcome.ErrSlowBody, os.ErrDeadlineExceeded)
	}
	b.err = err
	x.mu.Lock()
	defer x.mu.Unlock()
	x.body.add(p[:n], err)
	return n, err
}

func (x *exchange) endOfBody(deadline time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.read > 0 {
		_ = x.conn.SetReadDeadline(deadline)
		x.read = 0
	}
}
