// SPDX-License-Identifier: Apache-2.0

package pubsub

import (
	"context"
	"iter"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clone"
)

// Topics is a family of topics whose messages have type T. It holds no state: one value serves all nodes of a program,
// and may be used concurrently.
type Topics[T any] struct {
	name    string
	phoenix bool // see NewPhoenixTopics
}

// NewTopics declares a family of topics. The name identifies the family in the cluster. T and the structs in it need no
// registration, except for the types of values in interfaces: see [banyan.RegisterType].
//
// It panics if the name is empty or longer than 255 bytes, or if T cannot be encoded. Call it at start-up.
func NewTopics[T any](name string) *Topics[T] {
	declare[T]("NewTopics", name)
	return &Topics[T]{name: name}
}

// Publish sends msg to the subscribers of a topic on all connected nodes. It does not wait for subscribers or other
// nodes, and a topic without subscribers is not an error. The caller may modify msg afterwards.
//
// In a handler, pass self as ctx. The message is then treated like a [banyan.Cast]: a place.Transactional entity holds
// it until the turn commits, and discards it otherwise.
//
// If it returns an error, nothing was published: [ErrLimit], an encoding error, [banyan.ErrNoNode],
// [banyan.ErrNodeStopped], or an error of banyan.Cast such as [banyan.ErrMailboxFull] if this node is overloaded.
func (f *Topics[T]) Publish(ctx context.Context, topic string, msg T) error {
	k := key{f.name, topic}
	b, err := brokerFor(ctx, k)
	if err != nil {
		return k.wrap("publish to", err)
	}
	m, err := encodeMessage(k, msg)
	switch {
	case err != nil:
	case f.phoenix:
		var br *bridge
		br, err = b.bridgeFor(ctx, f.name)
		if err == nil {
			err = banyan.Cast(ctx, br.sender, broadcast(m))
		}
	default:
		err = banyan.Cast(ctx, b.ref, m)
	}
	if err != nil {
		return k.wrap("publish to", err)
	}
	return nil
}

// Subscribe subscribes to a topic until ctx is done or the subscription is closed. It returns when all connected nodes
// know of the subscription, so it covers every message that is published afterwards. It waits at most one second for a
// node that does not respond. If that node, or one that is not connected yet, publishes to the topic before it learns
// of the subscription, that fails with [ErrLagged]. Messages that were in transit at the time of the call may be
// delivered too.
//
// It returns [ErrLimit], [banyan.ErrNoNode], [banyan.ErrNodeStopped] or the error of ctx.
func (f *Topics[T]) Subscribe(ctx context.Context, topic string) (*Subscription[T], error) {
	k := key{f.name, topic}
	b, err := brokerFor(ctx, k)
	if err == nil && f.phoenix {
		_, err = b.bridgeFor(ctx, f.name)
	}
	if err != nil {
		return nil, k.wrap("subscribe to", err)
	}
	c, err := b.subscribe(k)
	if err != nil {
		return nil, k.wrap("subscribe to", err)
	}
	id := c.topic.entry.ID
	pending := func(p *peer) bool { return p.adds[id] != nil || p.inFlight[id] }
	if err := b.await(ctx, pending); err != nil {
		c.close()
		return nil, k.wrap("subscribe to", err)
	}
	c.begin(pending)
	return &Subscription[T]{ctx, c, context.AfterFunc(ctx, c.close)}, nil
}

// Subscription receives the messages of one topic. It buffers them from the moment that [Topics.Subscribe] returns.
type Subscription[T any] struct {
	ctx    context.Context
	cursor *cursor
	stop   func() bool
}

// All yields the messages, and blocks while there are none. Each is a copy that the caller owns. Leaving the loop
// closes the subscription, so All can be used once.
//
// The loop finishes without an error when the context of Subscribe is done or Close is called. Otherwise its last value
// is an error: [ErrLagged], [banyan.ErrNodeStopped], or that of a message that cannot be decoded as a T.
func (s *Subscription[T]) All() iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		defer s.Close()
		plan := clone.OfDecoded(reflect.TypeFor[T]())
		for s.ctx.Err() == nil {
			var msg T
			r, err := s.cursor.read()
			if r != nil {
				msg, err = s.decode(r, plan)
			}
			if err != nil {
				s.Close()
				yield(msg, s.cursor.topic.entry.Key.wrap("receive from", err))
				return
			}
			if r == nil || !yield(msg, nil) {
				return
			}
		}
	}
}

func (s *Subscription[T]) decode(r *record, plan *clone.Plan) (T, error) {
	if !r.shares.Load() {
		return decode[T](s.cursor.broker.node, r.payload)
	}
	return decodeShared[T](s.cursor.broker.node, r.payload, &r.decoded, plan)
}

// decodeShared decodes a payload once for all readers, keeps that in decoded, and returns a copy. Without a plan, each
// reader decodes it.
func decodeShared[T any](node *banyan.Node, p payload, decoded *atomic.Value, plan *clone.Plan) (T, error) {
	if plan == nil {
		return decode[T](node, p)
	}
	shared, _ := decoded.Load().(sharedMessage)
	original, ok := shared.message.(*T) // a family may be declared with several types
	if !ok {
		value, err := decode[T](node, p)
		if err != nil {
			return value, err
		}
		original = new(value)
		decoded.Store(sharedMessage{original})
	}
	return clone.Value(plan, *original)
}

// Close unsubscribes and discards the buffered messages. It does not block, and may be called from any goroutine, more
// than once.
func (s *Subscription[T]) Close() {
	s.stop()
	s.cursor.close()
}

// message is a published message: a cast to the local broker, and an element of a batch.
type message struct {
	Key   key
	Data  []byte
	Exact []byte `etf:",omitempty"` // set if the value needs hints
}

func (m message) payload() payload { return payload{data: m.Data, exact: m.Exact} }

func (m message) size() int {
	return itemOverhead + len(m.Key.Family) + len(m.Key.Topic) + m.payload().size()
}

// Cast delivers the message on this node, and queues it for the nodes that have subscribers or may have them.
func (m message) Cast(b *broker, _ *banyan.Self) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if t := b.topics[m.Key]; t != nil {
		t.append(m.payload())
	}
	b.history.add(m.Key, time.Now())
	b.absences.published(m.Key)
	for _, p := range b.peers {
		if !p.synced || p.topics[m.Key] > 0 {
			p.enqueue(m)
		}
	}
	return nil
}
