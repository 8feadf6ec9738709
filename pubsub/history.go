// SPDX-License-Identifier: Apache-2.0

package pubsub

// Subscribe waits for the nodes that are connected and respond. Any other node may publish to the topic before it
// learns of the subscription. This file reports that, and only that:
//
//  1. Each broker remembers when it has last published to each topic.
//  2. When it learns that a peer subscribes to a topic, it reports the age of the last message not sent there.
//  3. The peer fails the subscriptions that had begun by then, unless their Subscribe has waited for this broker.
//
// Ages need no common clock. The time in transit makes a message seem later, so no loss is overlooked.

import (
	"maps"
	"slices"
	"time"
)

// history has the time of the last message of the topics that were published to most recently.
type history struct {
	recent, older map[key]time.Time // recent becomes older when it has maxMissedTopics
	rotated       time.Time         // when that has last happened
	forgotten     time.Time         // no other topic has had a message since; zero if there is no other
}

func (h *history) add(k key, now time.Time) {
	if h.recent == nil {
		h.recent = map[key]time.Time{}
	}
	h.recent[k] = now
	if len(h.recent) == maxMissedTopics {
		*h = history{older: h.recent, rotated: now, forgotten: h.rotated}
	}
}

// last returns a time after which k has had no message. It is zero if k has never had one.
func (h *history) last(k key) time.Time {
	if at, ok := h.recent[k]; ok {
		return at
	}
	if at, ok := h.older[k]; ok {
		return at
	}
	return h.forgotten
}

// snapshot shares older, which is not modified.
func (h *history) snapshot() history {
	c := *h
	c.recent = maps.Clone(h.recent)
	return c
}

// unsent is the report of step 2.
type unsent struct {
	Key key
	Age time.Duration
}

// subscribed queues the report for a topic that p has begun to subscribe to. With mu held.
func (b *broker) subscribed(p *peer, k key) {
	h := &b.history
	if !p.synced { // all later messages are in its queue
		h = &p.before
	}
	if at := h.last(k); !at.IsZero() {
		p.unsent[k] = at
		p.ready.notify()
	}
}

// takeUnsent removes as many reports as fit into a batch.
func (p *peer) takeUnsent() (list []unsent) {
	if len(p.unsent) > 0 {
		p.reporting = map[key]time.Time{}
	}
	for k, at := range p.unsent {
		if len(list) == maxLostTopics {
			break
		}
		list = append(list, unsent{k, time.Since(at)})
		p.reporting[k] = at
		delete(p.unsent, k)
	}
	return list
}

// requeueUnsent repeats the reports of a batch that may not have arrived.
func (p *peer) requeueUnsent() {
	for k, at := range p.reporting {
		if p.topics[k] > 0 && at.After(p.unsent[k]) {
			p.unsent[k] = at
		}
	}
}

// coverage says from when, and of which peers, a subscription expects all messages. It is zero until Subscribe returns.
type coverage struct {
	since   time.Time
	serial  uint64   // broker.serial at that time: peers with a greater one are newer
	stalled []uint64 // the serials of the peers that had not acknowledged the topic
}

// begin is called when Subscribe has stopped waiting for the peers for which pending is true.
func (c *cursor) begin(pending func(*peer) bool) {
	b := c.broker
	b.mu.Lock()
	defer b.mu.Unlock()
	c.covers = coverage{since: time.Now(), serial: b.serial}
	for _, p := range b.peers {
		if pending(p) {
			c.covers.stalled = append(c.covers.stalled, p.serial)
		}
	}
}

// misses reports whether the subscription should have received a message that p has published, and not sent.
func (c coverage) misses(p *peer, published time.Time) bool {
	if c.since.IsZero() || published.Before(c.since) {
		return false
	}
	return p.serial > c.serial || slices.Contains(c.stalled, p.serial)
}

// applyUnsent is step 3. With broker.mu held.
func (t *topic) applyUnsent(p *peer, age time.Duration) {
	published := time.Now().Add(-age)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.cursors {
		if c.covers.misses(p, published) {
			c.gap = min(c.gap, t.first+uint64(len(t.log)))
			c.wakeUp()
		}
	}
}
