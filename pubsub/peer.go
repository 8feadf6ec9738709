// SPDX-License-Identifier: Apache-2.0

package pubsub

// A broker sends a stream of batches to each other broker. A batch is a call, and only one is in flight, so a slow
// node never has more than one in its mailbox and holds up only the goroutine that sends to it.
//
//  1. A stream begins with all entries of the sender, in as many batches as they need. Later batches have only changes.
//  2. The receiver keeps the entries of the previous stream until it has all of the new one, and then removes those
//     that were not repeated. Members therefore do not disappear while a stream restarts.
//  3. Until it has all entries of a peer, a broker queues every message for it. It then keeps only those that the
//     peer subscribes to. This is why the first Publish on a node is not lost.
//  4. If a batch may have been lost, the sender begins a new stream, and reports the topics of its messages as lost.
//  5. A peer is dropped with its entries when its connection closes, or if its node runs no broker. A broker that
//     starts later introduces itself. partition.go reports what it has missed meanwhile.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/logqueue"
)

func init() { banyan.RegisterCall[batch]("%banyan_pubsub_batch") }

const (
	maxBatchBytes    = 256 << 10
	maxBatchMessages = maxUnread / 8 // one batch must not make a subscriber lag
	itemOverhead     = 64            // bytes that an entry or a message is charged in addition to its content
	maxLostTopics    = 1024          // beyond this many, all topics are reported as lost

	batchTimeout           = time.Minute
	minBackoff, maxBackoff = 10 * time.Millisecond, 5 * time.Second
)

// entry is a topic with subscribers or, if it has Meta, a member. It is immutable once it is announced.
type entry struct {
	ID     uint64 // unique within one broker
	Key    key
	Member string `etf:",omitempty"`
	Meta   []byte `etf:",omitempty"`
	Exact  []byte `etf:",omitempty"` // set if Meta needs hints
}

func (e *entry) isMember() bool { return len(e.Meta) > 0 }

func (e *entry) size() int {
	return itemOverhead + len(e.Key.Family) + len(e.Key.Topic) + len(e.Member) + len(e.Meta) + len(e.Exact)
}

// batch is the message between running brokers. The reply is false if the receiver does not know the stream.
type batch struct {
	From    banyan.PID
	Stream  uint64
	First   bool `etf:",omitempty"` // begins the stream
	Resend  bool `etf:",omitempty"` // asks the receiver to begin a new stream too
	More    bool `etf:",omitempty"` // further entries did not fit
	LostAll bool `etf:",omitempty"` // Lost would be too long

	Removes  []uint64  `etf:",omitempty"`
	Adds     []*entry  `etf:",omitempty"`
	Lost     []key     `etf:",omitempty"` // topics that have lost messages before those of this batch
	Unsent   []unsent  `etf:",omitempty"` // see history.go
	Messages []message `etf:",omitempty"`
}

// peer is another node. broker.mu guards all fields.
type peer struct {
	node    banyan.Atom
	created time.Time
	cancel  context.CancelFunc // stops the sender
	serial  uint64             // broker.serial at its creation
	before  history            // of this broker at its creation; empty once synced

	// Outgoing.
	ready      signal
	stream     uint64
	first      bool              // no batch of the stream has been sent
	complete   bool              // the last batch did not have More
	adds       map[uint64]*entry // not sent yet
	removes    []uint64
	queue      []message
	queueBytes int
	lost       map[key]bool
	lostAll    bool
	unsent     map[key]time.Time // reports that are not sent yet; only for topics that it subscribes to
	reporting  map[key]time.Time // those of the batch in flight
	inFlight   map[uint64]bool   // the IDs of the entries in the batch in flight; nil if there is no such batch
	sending    *batch            // the batch in flight, or nil
	sentAt     time.Time         // of the oldest attempt since the last acknowledgement; zero if there is none

	// Incoming.
	pid      banyan.PID // zero before the first batch
	inStream uint64
	synced   bool // entries is complete
	entries  map[uint64]*entry
	stale    map[uint64]bool // entries that the current stream has yet to repeat
	topics   map[key]int     // how many entries each subscribed topic has
}

// stalledFor returns how long the peer has owed an acknowledgement or its entries.
func (p *peer) stalledFor() time.Duration {
	switch {
	case !p.synced:
		return time.Since(p.created)
	case !p.sentAt.IsZero():
		return time.Since(p.sentAt)
	}
	return 0
}

// peerOf returns the peer for a node, and creates it if necessary. On the broker's turn, with mu held.
func (b *broker) peerOf(self *banyan.Self, node banyan.Atom) *peer {
	if p := b.peers[node]; p != nil {
		return p
	}
	ctx, cancel := context.WithCancel(self.Context())
	b.serial++
	p := &peer{node: node, created: time.Now(), cancel: cancel, serial: b.serial, before: b.history.snapshot(),
		lost: map[key]bool{}, unsent: map[key]time.Time{}, entries: map[uint64]*entry{}, topics: map[key]int{}}
	b.peers[node] = p
	b.restartStream(p)
	from := self.PID()
	self.Go(func(context.Context) error {
		b.send(banyan.NoConnect(ctx), from, p)
		return nil
	})
	return p
}

// replacePeer forgets a node, and starts over if it is connected. On the broker's turn, with mu held.
func (b *broker) replacePeer(self *banyan.Self, node banyan.Atom) {
	if p := b.peers[node]; p != nil {
		b.dropPeer(p)
	}
	if b.connected(node) {
		b.peerOf(self, node)
	}
}

// dropPeer runs with mu held.
func (b *broker) dropPeer(p *peer) {
	p.cancel()
	b.absences.leave(p)
	for id := range p.entries {
		b.removeEntry(p, id)
	}
	delete(b.peers, p.node)
	b.progress.notify()
}

// restartStream runs with mu held.
func (b *broker) restartStream(p *peer) {
	b.serial++
	p.stream = b.serial
	p.first = true
	p.adds = maps.Clone(b.local)
	p.removes = nil
	p.ready.notify()
}

// enqueue adds a message to the queue. A full queue is discarded as a whole, so that no message from before the gap
// follows the report of the loss.
func (p *peer) enqueue(m message) {
	if p.queueBytes+m.size() > maxQueueBytes {
		p.discardQueue()
	}
	p.queue = append(p.queue, m)
	p.queueBytes += m.size()
	p.ready.notify()
}

func (p *peer) discardQueue() {
	for _, m := range p.queue {
		p.markLost(m.Key)
	}
	p.queue, p.queueBytes = nil, 0
}

func (p *peer) markLost(k key) {
	if p.lost[k] || len(p.lost) < maxLostTopics {
		p.lost[k] = true
	} else {
		p.lostAll = true
	}
}

// send is the goroutine that sends to one peer until it is dropped.
func (b *broker) send(ctx context.Context, from banyan.PID, p *peer) {
	to := banyan.At[*broker](brokerName, p.node)
	delay := minBackoff
	pause := func() {
		backoff.Sleep(ctx, delay)
		delay = min(2*delay, maxBackoff)
	}
	for ctx.Err() == nil {
		b.mu.Lock()
		m, ok := p.nextBatch(from)
		if ok {
			p.sending = &m
		}
		pid, ready := p.pid, p.ready.wait()
		b.mu.Unlock()
		if !ok {
			select {
			case <-ready:
			case <-ctx.Done():
			}
			continue
		}
		accepted, err := banyan.Call(ctx, to, m, banyan.Timeout(batchTimeout))
		for errors.Is(err, banyan.ErrMailboxFull) || errors.Is(err, banyan.ErrNodeBusy) {
			pause()
			accepted, err = banyan.Call(ctx, to, m, banyan.Timeout(batchTimeout))
		}
		b.mu.Lock()
		p.inFlight = nil
		switch {
		case ctx.Err() != nil: // dropped meanwhile
		case accepted:
			p.sentAt = time.Time{}
			b.progress.notify()
		case !b.connected(p.node), errors.Is(err, banyan.ErrNoProcess) && p.pid == pid:
			b.dropPeer(p)
		default:
			p.markBatchLost(m)
			b.restartStream(p)
		}
		p.sending, p.reporting = nil, nil
		b.mu.Unlock()
		if accepted {
			delay = minBackoff
			continue
		}
		if delay == maxBackoff && ctx.Err() == nil {
			logqueue.Of(b.node).Warn("pubsub send failed", "peer", string(p.node), "error", err)
		}
		pause()
	}
}

// markBatchLost records that a batch may not have arrived. It is not repeated, which could deliver messages twice.
func (p *peer) markBatchLost(m batch) {
	p.lostAll = p.lostAll || m.LostAll
	for _, k := range m.Lost {
		p.markLost(k)
	}
	p.requeueUnsent()
	for _, msg := range m.Messages {
		p.markLost(msg.Key)
	}
}

// nextBatch takes what is waiting, up to the size of a batch, and reports whether there was anything.
func (p *peer) nextBatch(from banyan.PID) (batch, bool) {
	hasMessages := p.synced && (len(p.queue) > 0 || len(p.lost) > 0 || p.lostAll || len(p.unsent) > 0)
	if !p.first && len(p.adds) == 0 && len(p.removes) == 0 && !hasMessages && p.complete {
		return batch{}, false
	}
	m := batch{From: from, Stream: p.stream, First: p.first, Resend: p.first && p.pid.IsZero(), Removes: p.removes}
	p.first, p.removes, p.inFlight = false, nil, map[uint64]bool{}
	if p.sentAt.IsZero() {
		p.sentAt = time.Now()
	}
	size := 0
	for id, e := range p.adds {
		size += e.size()
		if size > maxBatchBytes {
			m.More = true
			break
		}
		m.Adds = append(m.Adds, e)
		p.inFlight[id] = true
		delete(p.adds, id)
	}
	p.complete = !m.More
	if p.complete && len(m.Adds) > 0 {
		p.adds = map[uint64]*entry{} // iterating over a map costs as much as its largest size so far
	}
	if !hasMessages {
		return m, true
	}
	m.Lost, m.LostAll, p.lostAll = slices.Collect(maps.Keys(p.lost)), p.lostAll, false
	clear(p.lost)
	m.Unsent = p.takeUnsent()
	if len(p.unsent) > 0 { // no message may pass the report of an earlier one
		return m, true
	}
	n := 0
	for size = 0; n < min(len(p.queue), maxBatchMessages) && size < maxBatchBytes; n++ {
		size += p.queue[n].size()
	}
	m.Messages = slices.Clone(p.queue[:n])
	clear(p.queue[:n])
	p.queue, p.queueBytes = p.queue[n:], p.queueBytes-size
	return m, true
}

// Call applies a batch from another broker.
func (m batch) Call(b *broker, self *banyan.Self) (accepted bool, _ error) {
	if !b.connected(m.From.Node) {
		return false, nil
	}
	if !b.monitored[m.From] {
		b.monitored[m.From] = true
		self.Monitor(m.From)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.peerOf(self, m.From.Node)
	if m.First && !p.pid.IsZero() && p.pid != m.From { // the node has a new broker
		b.dropPeer(p)
		p = b.peerOf(self, m.From.Node)
	}
	switch {
	case m.First && m.Stream > p.inStream:
		isNew := p.pid.IsZero()
		p.pid, p.inStream, p.stale = m.From, m.Stream, map[uint64]bool{}
		if isNew {
			b.absences.back(p)
			b.removePublishers(func(pid banyan.PID) bool { return pid.Node == p.node && pid != p.pid }, true)
			b.publishers[p.pid] = true
		}
		for id := range p.entries {
			p.stale[id] = true
		}
		if m.Resend {
			b.restartStream(p)
		}
	case m.From != p.pid || m.Stream != p.inStream:
		return false, nil
	}
	b.applyEntries(p, m)
	b.markGaps(m.Lost, m.LostAll)
	for _, u := range m.Unsent {
		if t := b.topics[u.Key]; t != nil {
			t.applyUnsent(p, u.Age)
		}
	}
	for _, msg := range m.Messages {
		if t := b.topics[msg.Key]; t != nil {
			t.append(msg.payload())
		}
	}
	return true, nil
}

// applyEntries runs with mu held.
func (b *broker) applyEntries(p *peer, m batch) {
	for _, id := range m.Removes {
		b.removeEntry(p, id)
	}
	for _, e := range m.Adds {
		delete(p.stale, e.ID)
		if p.entries[e.ID] != nil {
			continue
		}
		p.entries[e.ID] = e
		if e.isMember() {
			b.addMember(p.node, e)
			continue
		}
		p.topics[e.Key]++
		if p.topics[e.Key] == 1 {
			b.subscribed(p, e.Key)
		}
	}
	if m.More {
		return
	}
	for id := range p.stale {
		b.removeEntry(p, id)
	}
	p.stale = nil
	if !p.synced {
		p.synced, p.before = true, history{}
		held := p.queue
		p.queue, p.queueBytes = nil, 0
		for _, msg := range held {
			if p.topics[msg.Key] > 0 {
				p.enqueue(msg)
			}
		}
		p.ready.notify()
		b.progress.notify()
	}
}

// removeEntry runs with mu held.
func (b *broker) removeEntry(p *peer, id uint64) {
	e := p.entries[id]
	delete(p.entries, id)
	switch {
	case e == nil:
	case e.isMember():
		b.removeMember(e)
	case p.topics[e.Key] > 1:
		p.topics[e.Key]--
	default:
		delete(p.topics, e.Key)
		delete(p.unsent, e.Key)
	}
}
