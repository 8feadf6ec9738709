// SPDX-License-Identifier: Apache-2.0

package pubsub

// Each node that uses this package runs one broker: a registered process, and state that callers access under a mutex.
//
// A node announces two kinds of entries to all other brokers: a topic that has subscribers on it, and a member that
// joined on it. A message goes from the publisher to the local broker as a cast, and from there to the log of the
// local topic (cursor.go) and to the queue of each peer that announced the topic (peer.go).
//
// Package pg is not used, because it removes a draining node from all groups while that node still serves its
// subscribers. Package cluster need not be imported: it closes the connection to a node that has failed, and the
// broker reacts to that.
//
// Lock order: broker.mu, then topic.mu. No user code runs under either.

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/live"
	"github.com/banyan-go/banyan/internal/pace"
)

const (
	brokerName banyan.Atom = "banyan_pubsub"
	// peerWait is how long a caller waits for other nodes. A node that has been silent for longer is not waited for.
	peerWait = time.Second
)

// brokers maps each *banyan.Node to its *broker, from the first use until the broker's process exits.
var brokers sync.Map

type broker struct {
	node   *banyan.Node
	counts *live.Counts
	// started is not a sync.Once, because handlers that wait for a mutex keep the workers that the start needs.
	started pace.Latch
	ref     banyan.Ref[*broker] // valid once started
	err     error               // valid once started

	bridges   sync.Map            // by family, the *bridge of each Phoenix.PubSub
	stopping  atomic.Bool         // the node is stopping
	done      chan struct{}       // closed when the process exits
	monitored map[banyan.PID]bool // other brokers; used only by the process

	mu       sync.Mutex
	serial   uint64            // the last entry ID, stream number or serial of a peer
	local    map[uint64]*entry // what this node announces
	joined   int               // how many of local are members
	topics   map[key]*topic    // those with local subscribers
	rosters  map[key]*roster   // those with members on any node, or local watchers
	peers    map[banyan.Atom]*peer
	absences absences
	history  history
	progress signal // a peer has acknowledged a batch, sent one, or was dropped

	// publishers are the other brokers that have introduced themselves, and may still send messages or report losses.
	publishers map[banyan.PID]bool
}

// signal wakes all goroutines that wait for a change. The mutex of the state that changes guards it.
type signal struct{ ch chan struct{} }

func (s *signal) wait() <-chan struct{} {
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) notify() {
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// brokerFor validates a request and returns the broker of the node of ctx, which it starts if necessary.
func brokerFor(ctx context.Context, k key) (*broker, error) {
	if err := checkSize("the topic", len(k.Topic), maxName); err != nil {
		return nil, err
	}
	node := banyan.NodeOf(ctx)
	if node == nil {
		return nil, banyan.ErrNoNode
	}
	v, ok := brokers.Load(node)
	if !ok {
		v, ok = brokers.LoadOrStore(node, &broker{
			node: node, counts: live.Of(node), done: make(chan struct{}), monitored: map[banyan.PID]bool{}, local: map[uint64]*entry{},
			topics: map[key]*topic{}, rosters: map[key]*roster{}, peers: map[banyan.Atom]*peer{},
			publishers: map[banyan.PID]bool{},
		})
	}
	b := v.(*broker)
	if !ok {
		b.ref, b.err = banyan.Spawn(node, b.start, banyan.Name(brokerName))
		if b.err != nil {
			brokers.CompareAndDelete(node, b)
		} else {
			friend.Of[banyan.Node]().AtStopUntil(node, b.done, b.flush)
		}
		b.started.Open()
	}
	if !b.started.IsOpen() {
		if err := b.started.Wait(ctx); err != nil {
			return nil, err
		}
	}
	return b, b.err
}

func (b *broker) start(_ context.Context, self *banyan.Self) (*broker, error) {
	self.Go(func(ctx context.Context) error { // unlike Terminate, this also runs after a kill
		<-ctx.Done()
		brokers.CompareAndDelete(b.node, b)
		close(b.done)
		b.wakeSubscribers()
		return nil
	})
	self.MonitorNodes(true)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, node := range b.node.Nodes() {
		b.peerOf(self, node)
	}
	return b, nil
}

// exitError explains why done is closed.
func (b *broker) exitError() error {
	if b.stopping.Load() {
		return banyan.ErrNodeStopped
	}
	return fmt.Errorf("process %s has exited: %w", brokerName, banyan.ErrNoProcess)
}

// flush gives the messages that were published before a graceful stop a moment to reach the other nodes.
func (b *broker) flush(ctx context.Context) {
	b.stopping.Store(true)
	for _, v := range b.bridges.Range {
		if br := v.(*bridge); br.started.IsOpen() {
			_, _ = banyan.Call(b.node.Context(ctx), br.sender, drained{}, banyan.Timeout(peerWait)) // as good as it gets
		}
	}
	if _, err := banyan.Call(b.node.Context(ctx), b.ref, barrier{}, banyan.Timeout(peerWait)); err == nil {
		_ = b.await(ctx, func(p *peer) bool { return len(p.queue) > 0 || len(p.lost)+len(p.unsent) > 0 || p.inFlight != nil })
	}
	b.reportUndelivered(ctx)
}

// barrier is answered when the broker has handled all earlier casts.
type barrier struct{}

// Call implements banyan.Query.
func (barrier) Call(*broker, *banyan.Self) (struct{}, error) { return struct{}{}, nil }

// await blocks while pending, which runs under mu, is true for a peer, but no longer than peerWait.
func (b *broker) await(ctx context.Context, pending func(*peer) bool) error {
	began := time.Now()
	for {
		var wait time.Duration
		b.mu.Lock()
		for _, p := range b.peers {
			if pending(p) {
				wait = max(wait, peerWait-max(time.Since(began), p.stalledFor()))
			}
		}
		progress := b.progress.wait()
		b.mu.Unlock()
		if wait <= 0 {
			return ctx.Err()
		}
		select {
		case <-progress:
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		case <-b.done:
			return b.exitError()
		}
	}
}

// Info tracks connections and the brokers of other nodes.
func (b *broker) Info(self *banyan.Self, m any) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch m := m.(type) {
	case banyan.NodeUp:
		b.peerOf(self, m.Node)
	case banyan.NodeDown:
		b.replacePeer(self, m.Node)
	case banyan.Down:
		delete(b.monitored, m.PID)
		b.brokerDown(self, m)
	case overdue:
		if !b.monitored[m.Broker] {
			b.removePublishers(func(pid banyan.PID) bool { return pid == m.Broker }, true)
		}
	}
	return nil
}

// Inspect implements banyan.Inspector.
func (b *broker) Inspect() any {
	b.mu.Lock()
	defer b.mu.Unlock()
	queued := 0
	for _, p := range b.peers {
		queued += p.queueBytes
	}
	return map[string]int{"topics": len(b.topics), "members": b.joined, "peers": len(b.peers), "queued_bytes": queued}
}

func (b *broker) connected(node banyan.Atom) bool { return slices.Contains(b.node.Nodes(), node) }

// announce gives a local entry its ID and queues it for all peers. With mu held.
func (b *broker) announce(e *entry) {
	b.serial++
	e.ID = b.serial
	b.local[e.ID] = e
	for _, p := range b.peers {
		p.adds[e.ID] = e
		p.ready.notify()
	}
}

// withdraw undoes announce. With mu held.
func (b *broker) withdraw(e *entry) {
	delete(b.local, e.ID)
	for _, p := range b.peers {
		if p.adds[e.ID] != nil {
			delete(p.adds, e.ID)
		} else {
			p.removes = append(p.removes, e.ID)
			p.ready.notify()
		}
	}
}
