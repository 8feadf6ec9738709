// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/place/internal/queue"
)

// Work that has got registry.ErrOffline is retried as soon as its client connects:
//
//  1. The node that schedules the retry adds the work to its queue.Waiters, under the clients that the error names.
//  2. The node that accepts a connection announces the client to all members, in batches.
//  3. Each member wakes the work that waits for that client, and no other.
//
// None of that is stored or acknowledged. If a step fails, the work still has its backoff.

const (
	// announcePause is the least time between two batches of a node.
	announcePause = 100 * time.Millisecond
	// announceTime is how long a batch waits for a member that is not connected or is slow.
	announceTime = 250 * time.Millisecond
	maxAnnounced = 16 << 10 // in one batch
	// maxWakers bounds the functions of AwaitClients that run at a time on a node, and maxWakes those that wait.
	maxWakers = 32
	maxWakes  = 100_000
)

// clientNews is the part of the office that follows the connections of clients.
type clientNews struct {
	waiters queue.Waiters

	mu         sync.Mutex // a leaf
	connected  []failure.Client
	announcing bool
	wakes      []func(context.Context)
	wakers     int
}

// Waiters implements queue.Host.
func (c *courier) Waiters() *queue.Waiters { return &c.p.office.clients.waiters }

// AnnounceClient reports that a client can now be reached. keys is the kind that has the keys of its registry.
func (internals) AnnounceClient(node *banyan.Node, keys Placed, client failure.Client) {
	l, err := keys.(interface{ kind() *entityKind }).kind().on(node)
	if err != nil { // the node is stopping, or is not a member
		return
	}
	o := l.p.office
	news := &o.clients
	news.mu.Lock()
	if len(news.connected) < maxAnnounced {
		news.connected = append(news.connected, client)
	}
	running := news.announcing
	news.announcing = true
	news.mu.Unlock()
	if !running {
		o.spawn(o.announceClients)
	}
}

// announceClients returns when there is nothing to announce.
func (o *office) announceClients() {
	news := &o.clients
	for {
		news.mu.Lock()
		batch := news.connected
		news.connected = nil
		news.announcing = len(batch) > 0
		news.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		news.waiters.Connected(batch)
		o.tellMembers(itemPosted{Connected: batch})
		backoff.Sleep(o.life, announcePause)
	}
}

func (o *office) tellMembers(m itemPosted) {
	ctx, cancel := context.WithTimeout(o.context, announceTime)
	defer cancel()
	var slow sync.WaitGroup
	defer slow.Wait()
	for member := range o.p.cluster.Members() {
		if member.State.Over() || member.Name == o.p.node.Name() {
			continue
		}
		if to := At(member.Name).at; banyan.Cast(banyan.NoWait(ctx), to, m) != nil {
			slow.Go(func() { _ = banyan.Cast(ctx, to, m) }) // its work has its backoff
		}
	}
}

// AwaitClients has wake called at most once, if a client connects within wait that the text of an error reports as
// offline. ctx is that of a turn. wake runs outside of it, and may block.
func (internals) AwaitClients(ctx context.Context, cause string, wait time.Duration, wake func(context.Context)) {
	a, _ := hooks.Sender(ctx).(*activation)
	if a == nil {
		return
	}
	o := a.tenure.p.office
	o.clients.waiters.Await(failure.OfflineClients(cause), wait, func() { o.queueWake(wake) })
}

func (o *office) queueWake(wake func(context.Context)) {
	news := &o.clients
	news.mu.Lock()
	if len(news.wakes) < maxWakes {
		news.wakes = append(news.wakes, wake)
	}
	another := news.wakers < maxWakers
	if another {
		news.wakers++
	}
	news.mu.Unlock()
	if another {
		o.spawn(o.runWakes)
	}
}

// runWakes returns when no function is queued.
func (o *office) runWakes() {
	news := &o.clients
	for {
		news.mu.Lock()
		if len(news.wakes) == 0 || o.life.Err() != nil {
			news.wakes = nil
			news.wakers--
			news.mu.Unlock()
			return
		}
		wake := news.wakes[0]
		news.wakes = news.wakes[1:]
		news.mu.Unlock()
		wake(o.context)
	}
}
