// SPDX-License-Identifier: Apache-2.0

package pubsub

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/renamed"
	"github.com/banyan-go/banyan/internal/typereg"
)

var (
	// ErrLagged is the last value of a subscription that has missed messages because the subscriber, or its node, fell
	// too far behind, or may have missed some because a publishing node was disconnected.
	// Subscribe again, and then reload the state that the messages describe.
	ErrLagged = errors.New("subscriber fell behind and missed messages")
	// ErrLimit is returned for a request that exceeds one of the limits in the package documentation.
	ErrLimit = errors.New("limit exceeded")
)

// The limits. The package documentation and docs/limits.md list them.
const (
	maxName      = 255 // bytes in a family name, a topic or a member ID
	maxMessage   = 1 << 20
	maxExact     = 4 << 20 // less than maxUnreadBytes - maxMessage, so that one message makes no subscriber lag
	maxMeta      = 4 << 10
	maxMetaExact = 16 << 10
	maxTopics    = 100_000 // with subscribers on one node
	maxMembers   = 100_000 // joined on one node

	maxUnread      = 4096 // messages that a subscriber may be behind
	maxUnreadBytes = 8 << 20
	maxQueueBytes  = 32 << 20 // of messages that wait for one other node
)

// key identifies a topic in the cluster.
type key struct {
	Family string
	Topic  string
}

// wrap names the operation and the topic in an error.
func (k key) wrap(op string, err error) error {
	return fmt.Errorf("pubsub: %s %s %.255q: %w", op, k.Family, k.Topic, err)
}

func checkSize(what string, size, limit int) error {
	if size > limit {
		return fmt.Errorf("%w: %s has %d bytes, the maximum is %d", ErrLimit, what, size, limit)
	}
	return nil
}

// declare checks the name of a family and makes T known to the wire format.
func declare[T any](fn, name string) {
	if name == "" || len(name) > maxName {
		panic(fmt.Sprintf("pubsub: %s(%q): the name must have 1 to %d bytes", fn, name, maxName))
	}
	t := reflect.TypeFor[T]()
	typereg.Imply(t)
	if err := etf.Check(t); err != nil {
		panic(fmt.Sprintf("pubsub: %s(%q): %v cannot be encoded: %v", fn, name, t, err))
	}
}

func encode[T any](what string, v T, limit int) ([]byte, error) {
	data, err := etf.Marshal(&v)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", what, err)
	}
	return data, checkSize("the encoded "+what, len(data), limit)
}

// payload is an encoded value.
type payload struct {
	data  []byte // the term that every release reads
	exact []byte // see MarshalExact in package etf
	// foreign says that an Elixir node has published it, whose maps may have any keys.
	foreign bool
}

func (p payload) size() int { return len(p.data) + len(p.exact) }

func encodeMessage[T any](k key, v T) (m message, err error) {
	m.Key = k
	m.Data, m.Exact, err = friend.Of[etf.Encoder]().MarshalExact(&v)
	if err != nil {
		return m, fmt.Errorf("encode message: %w", err)
	}
	if err := checkSize("the encoded message", len(m.Data), maxMessage); err != nil {
		return m, err
	}
	return m, checkSize("the list of hints of the message", len(m.Exact), maxExact)
}

// encodeMeta sets the metadata of a member.
func encodeMeta[M any](e *entry, meta M) (err error) {
	e.Meta, e.Exact, err = friend.Of[etf.Encoder]().MarshalExact(&meta)
	if err != nil {
		return fmt.Errorf("encode metadata: %w", err)
	}
	if err := checkSize("the encoded metadata", len(e.Meta), maxMeta); err != nil {
		return err
	}
	return checkSize("the list of hints of the metadata", len(e.Exact), maxMetaExact)
}

// decode returns a value that shares no memory with p. A banyan.Ref in it is bound to node.
func decode[T any](node *banyan.Node, p payload) (T, error) {
	var v, zero T
	if p.foreign {
		var d etf.Decoder
		d.Env = node
		d.Reset(p.data, nil, etf.DefaultLimits())
		if err := cmp.Or(d.Version(), d.Into(&v)); err != nil {
			return zero, fmt.Errorf("decode as %v: %w", reflect.TypeFor[T](), err)
		}
		return v, nil
	}
	if len(p.exact) > 0 {
		err := friend.Of[etf.Encoder]().UnmarshalExact(p.data, p.exact, &v, node)
		if err == nil {
			return v, nil
		}
		if errors.Is(err, renamed.ErrField) { // the term alone may not show that
			return zero, fmt.Errorf("decode as %v: %w", reflect.TypeFor[T](), err)
		}
		v = zero // the publisher may have another T, whose term still fits
	}
	if err := friend.Of[etf.Encoder]().UnmarshalExact(p.data, nil, &v, node); err != nil {
		return zero, fmt.Errorf("decode as %v: %w", reflect.TypeFor[T](), err)
	}
	return v, nil
}
