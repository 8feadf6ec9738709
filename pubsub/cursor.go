// SPDX-License-Identifier: Apache-2.0

package pubsub

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// topic is the log of the messages that a local subscriber has yet to read. All subscribers share it, so a message is
// stored once however many there are.
type topic struct {
	entry *entry

	mu      sync.Mutex
	cursors []*cursor
	first   uint64 // the position of log[0]
	log     []*record
	bytes   int
}

type record struct {
	payload     // nil data marks a gap: another node has dropped messages
	unread  int // subscribers that have yet to read it; guarded by topic.mu
	// decoded has a sharedMessage once a subscriber has decoded the payload for all.
	decoded atomic.Value
	// shares says that decoded may be set: the record has several subscribers, and is among the last maxDecoded.
	shares atomic.Bool
}

// maxDecoded bounds the decoded messages of a topic, whose memory does not count in its bytes.
const maxDecoded = 256

type sharedMessage struct {
	message any
}

func (t *topic) append(p payload) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &record{payload: p, unread: len(t.cursors)}
	r.shares.Store(len(t.cursors) > 1)
	t.log = append(t.log, r)
	if len(t.log) > maxDecoded {
		old := t.log[len(t.log)-1-maxDecoded]
		old.shares.Store(false)
		old.decoded.Store(sharedMessage{})
	}
	t.bytes += p.size()
	t.trim()
	t.wakeAll()
}

// wakeAll runs with mu held.
func (t *topic) wakeAll() {
	for _, c := range t.cursors {
		c.wakeUp()
	}
}

// trim removes the records that all have read, and those beyond the limits. With mu held.
func (t *topic) trim() {
	for len(t.log) > 0 && (t.log[0].unread == 0 || len(t.log) > maxUnread || t.bytes > maxUnreadBytes) {
		t.bytes -= t.log[0].size()
		t.log[0] = nil
		t.log = t.log[1:]
		t.first++
	}
}

// cursor is the position of one subscriber in the log of its topic. The subscriber waits on one channel of its own,
// because a select on shared channels costs as much as decoding a message.
type cursor struct {
	broker *broker
	topic  *topic
	wake   chan struct{} // has room for one value; closed with the cursor
	covers coverage      // guarded by broker.mu

	// Guarded by topic.mu.
	next    uint64
	gap     uint64 // the position at which this subscriber alone has missed messages, or math.MaxUint64
	index   int    // in topic.cursors, until it is closed
	waiting bool
	closed  bool
}

func (b *broker) subscribe(k key) (*cursor, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.topics[k]
	if t == nil {
		if len(b.topics) >= maxTopics {
			return nil, fmt.Errorf("%w: this node has subscribers on %d topics", ErrLimit, maxTopics)
		}
		t = &topic{entry: &entry{Key: k}}
		b.topics[k] = t
		b.announce(t.entry)
		b.counts.Topics.Add(1)
	}
	b.counts.Subscribers.Add(1)
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &cursor{broker: b, topic: t, wake: make(chan struct{}, 1), next: t.first + uint64(len(t.log)), index: len(t.cursors),
		gap: math.MaxUint64}
	t.cursors = append(t.cursors, c)
	return c, nil
}

// wakeSubscribers is called when done has been closed.
func (b *broker) wakeSubscribers() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, t := range b.topics {
		t.mu.Lock()
		t.wakeAll()
		t.mu.Unlock()
	}
}

// wakeUp runs with topic.mu held.
func (c *cursor) wakeUp() {
	if !c.waiting {
		return
	}
	c.waiting = false
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// read waits for the next message. It returns nil and no error once the cursor is closed.
func (c *cursor) read() (*record, error) {
	for {
		r, wait, err := c.poll()
		if !wait {
			return r, err
		}
		<-c.wake
	}
}

// poll is read, except that it reports that the caller must receive from wake.
func (c *cursor) poll() (_ *record, wait bool, _ error) {
	t := c.topic
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case c.closed:
		return nil, false, nil
	case c.next < t.first:
		return nil, false, fmt.Errorf("%w: more than %d messages or %d MiB were unread; subscribe again",
			ErrLagged, maxUnread, maxUnreadBytes>>20)
	case c.next == c.gap:
		return nil, false, fmt.Errorf("%w: a node has published before it learned of the subscription; subscribe again", ErrLagged)
	case c.next == t.first+uint64(len(t.log)):
		select {
		case <-c.broker.done:
			return nil, false, c.broker.exitError()
		default:
			c.waiting = true
			return nil, true, nil
		}
	}
	r := t.log[c.next-t.first]
	if r.data == nil {
		return nil, false, fmt.Errorf("%w: this node was too slow for a publishing node, or lost its connection to it; "+
			"subscribe again", ErrLagged)
	}
	r.unread--
	c.next++
	t.trim()
	return r, false, nil
}

func (c *cursor) close() {
	b, t := c.broker, c.topic
	b.mu.Lock()
	defer b.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	close(c.wake)
	for _, r := range t.log[max(c.next, t.first)-t.first:] {
		r.unread--
	}
	t.trim()
	last := len(t.cursors) - 1
	t.cursors[last].index = c.index
	t.cursors[c.index] = t.cursors[last]
	t.cursors = slices.Delete(t.cursors, last, last+1)
	b.counts.Subscribers.Add(-1)
	if last == 0 {
		b.counts.Topics.Add(-1)
		delete(b.topics, t.entry.Key)
		b.withdraw(t.entry)
	}
}
