// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/term"
)

// A node that is asked to stop tells its clients, and refuses new requests so that they go to another node. Those in
// progress get the time of the drain, and then -http-stop-timeout.

// inProgress counts the requests that a stop waits for.
type inProgress struct {
	mu       sync.Mutex
	running  int
	closedAt time.Time     // zero while it accepts requests
	idle     chan struct{} // nil while it accepts requests; closed when the last one has left
}

// enter counts a request, or returns why it is refused.
func (p *inProgress) enter(limit int) (refusal string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.idle != nil:
		return stoppingText
	case p.running >= limit:
		return overloadedText
	}
	p.running++
	return ""
}

func (p *inProgress) leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running--
	if p.running == 0 && p.idle != nil {
		close(p.idle)
	}
}

func (p *inProgress) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.running
}

// close refuses further requests, and reports whether it had accepted them until now.
func (p *inProgress) close() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle != nil {
		return false
	}
	p.idle = make(chan struct{})
	p.closedAt = time.Now()
	if p.running == 0 {
		close(p.idle)
	}
	return true
}

// closed returns a nil channel while p accepts requests.
func (p *inProgress) closed() (idle <-chan struct{}, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.idle, p.closedAt
}

// noticeTime is how long a node keeps its connections after it has told its clients, so that it can refuse the requests
// that were under way. Their outcome would be unknown otherwise.
const noticeTime = 250 * time.Millisecond

// StopAccepting begins the stop. g may be nil.
func (g *Gateway) StopAccepting() {
	if g == nil || !g.calls.close() {
		return
	}
	node := g.host.Node
	ctx := banyan.NoWait(banyan.NoConnect(node.Context(context.Background())))
	for _, pid := range g.clients.all() {
		_ = banyan.Send(ctx, pid, etf.Tuple{term.Gateway, node.Name(), statusStopping}) // else its heartbeat tells it
	}
}

// Finish waits for the requests in progress, if the node is stopping. g may be nil.
func (g *Gateway) Finish(ctx context.Context) {
	if g == nil {
		return
	}
	idle, since := g.calls.closed()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-ctx.Done():
	}
	if left := noticeTime - time.Since(since); left > 0 && len(g.clients.all()) > 0 {
		backoff.Sleep(ctx, left)
	}
}

// Stop ends the service of the gateway, before placed processes stop. g may be nil.
func (g *Gateway) Stop(timeout time.Duration) {
	if g == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	g.StopAccepting()
	g.Finish(ctx)
	if n := g.calls.count(); n > 0 {
		logqueue.Of(g.host.Node).Warn("stopping with unfinished requests of Erlang nodes", "requests", n, "after", timeout)
	}
}
