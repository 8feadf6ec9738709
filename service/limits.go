// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"
)

// httpLimits bound what a client can make a server hold. Zero means no limit.
type httpLimits struct {
	maxBody     int64
	readTimeout time.Duration // for the header, and for each readQuantum of the body
	idleTimeout time.Duration
}

// readQuantum is how much of a body must arrive within each read timeout.
const readQuantum = 4 << 10

// errSlowBody is the error of reading a request body that has stalled.
var errSlowBody = errors.New("the request body did not arrive in time")

// Unlimited exempts a route from -http-max-body and -http-read-timeout, for large uploads and request streams. The
// handler should then set its own limits. Responses are never limited, so [Stream] and [Events] do not need it.
//
//	mux.Handle("PUT /videos/{id}", service.Unlimited(upload))
func Unlimited(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b, ok := r.Context().Value(bodyKey{}).(*limitedBody); ok {
			b.lift()
		}
		h.ServeHTTP(w, r)
	})
}

// bodyKey is the context key of a request's *limitedBody.
type bodyKey struct{}

// limitedBody enforces httpLimits. The connection has a read deadline only until the end of the body: an expired one
// would cancel the request, and with it a response stream. The time that the handler spends between reads is not counted.
type limitedBody struct {
	io.ReadCloser
	limits   httpLimits
	conn     *http.ResponseController
	declared int64 // Content-Length, or -1

	read   int64
	waited time.Duration // for the current quantum
	err    error
}

func limitBody(w http.ResponseWriter, r *http.Request, l httpLimits) *limitedBody {
	b := &limitedBody{ReadCloser: r.Body, limits: l, conn: http.NewResponseController(w), declared: r.ContentLength}
	b.setDeadline(time.Now()) // the server reads a body that the handler ignores
	return b
}

func (b *limitedBody) setDeadline(now time.Time) {
	if b.limits.readTimeout > 0 {
		_ = b.conn.SetReadDeadline(now.Add(b.limits.readTimeout - b.waited)) // a test's recorder has none
	}
}

func (b *limitedBody) lift() {
	if b.limits.readTimeout > 0 {
		_ = b.conn.SetReadDeadline(time.Time{}) // likewise
	}
	b.limits = httpLimits{}
}

func (b *limitedBody) Read(p []byte) (n int, err error) {
	limit := b.limits.maxBody
	if b.err == nil && limit > 0 && b.declared > limit {
		b.err = &http.MaxBytesError{Limit: limit}
	}
	if b.err != nil {
		return 0, b.err
	}
	began := time.Now()
	b.setDeadline(began)
	n, err = b.ReadCloser.Read(p)
	if b.waited += time.Since(began); (b.read+int64(n))/readQuantum > b.read/readQuantum {
		b.waited = 0
	}
	switch b.read += int64(n); {
	case limit > 0 && b.read > limit:
		n, err = n-int(b.read-limit), &http.MaxBytesError{Limit: limit}
	case err == io.EOF:
		b.lift()
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = fmt.Errorf("%w: %w", errSlowBody, os.ErrDeadlineExceeded)
	}
	b.err = err
	return n, err
}
