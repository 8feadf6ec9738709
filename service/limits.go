// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/effects"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/live"
	"github.com/banyan-go/banyan/service/internal/admission"
)

// Unlimited exempts a route from -http-max-body and -http-stall-timeout, for large uploads and request streams. The
// handler should then set its own limits. A response may take any time as long as its client reads, so [Stream] and
// [Events] do not need it.
//
//	mux.Handle("PUT /videos/{id}", service.Unlimited(upload))
func Unlimited(h http.Handler) http.Handler { return httpserve.Unlimited(h) }

// exchange is a request and its response, with what the service records about them.
type exchange struct {
	httpserve.Exchange
	// ticket is 0 unless the request counts as in progress for admission, which is set before it.
	admission *admission.Control
	ticket    atomic.Uint64
	abandoned bool // the client had hung up before the handler began
	// counts is nil unless a route of the program has the request. counted is the one among them that includes it.
	counts  *live.Counts
	counted atomic.Pointer[atomic.Int64]

	mu    sync.Mutex    // a handler may leave a goroutine behind, as http.TimeoutHandler does
	keyed *keyedRequest // nil without a valid Idempotency-Key; never changes
	runs  []func(error) // end the runs of a keyed request

	// These never change.
	url        *url.URL
	foreign    bool // the server is not that of the service
	idempotent bool // by its method
	safe       bool // likewise

	// client is that of the first OnceFor. It is the user of the request, unless that has sent something before.
	client  atomic.Pointer[string]
	effects effects.Record
	failure error // that the response reports, or nil
	body    bodyRecord
}

// withLimits gives h an *exchange as its writer.
func withLimits(h http.Handler, l httpserve.Limits) http.Handler { return exchanging(h, l, false) }

// exchanging is withLimits, also for a foreign server.
func exchanging(h http.Handler, l httpserve.Limits, foreign bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := &exchange{foreign: foreign}
		x.url = r.URL
		x.idempotent = r.Method != http.MethodPost && r.Method != http.MethodPatch
		x.safe = r.Method == http.MethodGet || r.Method == http.MethodHead
		r = withArrival(r)
		r = r.WithContext(effects.With(context.WithValue(r.Context(), httpserve.ExchangeKey{}, x), &x.effects))
		x.Begin(w, r, l)
		defer x.End(r)
		if r.Body != nil && r.Body != http.NoBody {
			r.Body = &recordedBody{r.Body, x}
		} else {
			x.body.failure = io.EOF
		}
		if key, _ := idempotencyKey(r.Header); key != "" {
			x.keyed = newKeyedRequest(x, r, key)
		}
		h.ServeHTTP(x, r)
	})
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

func (x *exchange) FlushError() error {
	x.leave()
	if x.counts != nil && x.counted.Load() == nil && httpserve.IsEventStream(x.Header()) {
		x.beginStream(&x.counts.EventStreams)
	}
	return x.Exchange.FlushError()
}

func (x *exchange) Flush() { _ = x.FlushError() }

func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	x.leave()
	if x.counts != nil {
		x.beginStream(&x.counts.Sockets)
	}
	return x.Exchange.Hijack()
}

// recordedBody keeps exchange.body up to date.
type recordedBody struct {
	io.ReadCloser
	x *exchange
}

func (b *recordedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.x.mu.Lock()
	defer b.x.mu.Unlock()
	b.x.body.add(p[:n], err)
	return n, err
}
