// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
)

// requests are the exchanges whose handlers are running.
type requests struct {
	mu      sync.Mutex
	running map[*exchange]struct{}
	closed  bool // the server is stopping
}

func (r *requests) add(x *exchange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running == nil {
		r.running = map[*exchange]struct{}{}
	}
	r.running[x] = struct{}{}
}

func (r *requests) remove(x *exchange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, x)
	close(x.done)
}

// markStream reports whether the server is stopping.
func (r *requests) markStream(x *exchange) (closed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x.stream = true
	return r.closed
}

// close cancels the streams, including later ones.
func (r *requests) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.cancelStreams()
}

func (r *requests) cancelStreams() {
	for _, x := range r.matching(func(x *exchange) bool { return x.stream }) {
		x.cancel()
	}
}

// await waits for the handlers that match now, and returns how many of them are still running when ctx is done.
func (r *requests) await(ctx context.Context, match func(*exchange) bool) (left int) {
	for _, x := range r.matching(match) {
		select {
		case <-x.done:
		case <-ctx.Done():
		}
		select {
		case <-x.done:
		default:
			left++
		}
	}
	return left
}

// matching calls match with mu held.
func (r *requests) matching(match func(*exchange) bool) (list []*exchange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for x := range r.running {
		if match(x) {
			list = append(list, x)
		}
	}
	return list
}

// exchange is the response writer of one request. It notices when the response becomes a stream.
type exchange struct {
	http.ResponseWriter
	server *httpServer
	cancel context.CancelFunc // of the request
	done   chan struct{}      // closed when the handler has returned
	once   sync.Once          // of beginStream
	stream bool               // guarded by requests.mu
}

func (x *exchange) beginStream() {
	x.once.Do(func() {
		if x.server.requests.markStream(x) || x.server.draining() {
			x.cancel()
		}
	})
}

// FlushError is called by http.ResponseController.
func (x *exchange) FlushError() error {
	if strings.HasPrefix(x.Header().Get("Content-Type"), "text/event-stream") {
		x.beginStream()
	}
	return http.NewResponseController(x.ResponseWriter).Flush()
}

// Flush implements http.Flusher.
func (x *exchange) Flush() { _ = x.FlushError() }

// Hijack implements http.Hijacker.
func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	x.beginStream()
	return http.NewResponseController(x.ResponseWriter).Hijack()
}

// CloseNotify is for routers that assert http.CloseNotifier.
func (x *exchange) CloseNotify() <-chan bool {
	if n, ok := x.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return n.CloseNotify()
	}
	return nil
}

// Unwrap is called by http.ResponseController.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }
