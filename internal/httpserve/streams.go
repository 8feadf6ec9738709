// SPDX-License-Identifier: Apache-2.0

package httpserve

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
)

// ErrDraining is the cause of a stream that its node has closed.
var ErrDraining = errors.New("the node is draining")

// IsEventStream reports whether a response has server-sent events.
func IsEventStream(h http.Header) bool {
	return strings.HasPrefix(h.Get("Content-Type"), "text/event-stream")
}

// closeInterval is the mean time between the closing of two streams, unless there are too many for that.
const closeInterval = 5 * time.Millisecond

// Streams has the contexts of responses that last until they are canceled.
type Streams struct {
	Longest time.Duration // period over which they are closed; set before the first use

	mu       sync.Mutex
	open     map[*Stream]struct{}
	closedBy time.Time // the end of the latest period
	stopping bool      // new streams are closed too. After another drain they stay: their client has no other node.
}

// Stream is an element of [Streams].
type Stream struct {
	cancel  context.CancelCauseFunc
	closing *time.Timer // nil until a drain; guarded by Streams.mu
}

// Add registers a stream, whose cancel is called with [ErrDraining] during a drain or stop.
func (all *Streams) Add(cancel context.CancelCauseFunc) *Stream {
	s := &Stream{cancel: cancel}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.open == nil {
		all.open = map[*Stream]struct{}{}
	}
	all.open[s] = struct{}{}
	if all.stopping {
		s.closeWithin(time.Until(all.closedBy))
	}
	return s
}

// Remove forgets a stream that has finished.
func (all *Streams) Remove(s *Stream) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.open, s)
	if s.closing != nil {
		s.closing.Stop()
	}
}

func (s *Stream) closeWithin(period time.Duration) {
	s.closing = time.AfterFunc(rand.N(max(period, 1)), func() { s.cancel(ErrDraining) })
}

// Stop begins to close all streams, and those that are opened later.
func (all *Streams) Stop() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.stopping = true
	all.beginClosing()
}

// beginClosing is called with mu held.
func (all *Streams) beginClosing() {
	period := min(time.Duration(len(all.open))*closeInterval, all.Longest)
	end := time.Now().Add(period)
	for s := range all.open {
		if s.closing != nil {
			continue
		}
		s.closeWithin(period)
		if end.After(all.closedBy) {
			all.closedBy = end
		}
	}
}

// Drain closes the streams that are open, and returns when all have been canceled or ctx is done.
func (all *Streams) Drain(ctx context.Context) {
	all.mu.Lock()
	all.beginClosing()
	wait := time.Until(all.closedBy)
	all.mu.Unlock()
	if wait > 0 {
		backoff.Sleep(ctx, wait)
	}
}
