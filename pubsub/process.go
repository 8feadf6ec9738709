// SPDX-License-Identifier: Apache-2.0

package pubsub

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/succession"
)

// Message is a published message, as a process receives it after [Topics.Deliver].
type Message[T any] struct {
	Family, Topic string
	Value         T
}

// Gap reports to a process that it has missed messages of a topic. The subscription continues, and covers everything
// that is published after the process receives the Gap: read the state again then.
type Gap struct {
	Family, Topic string
	// Err wraps [ErrLagged], [banyan.ErrNoProcess] if the package's process was killed, or a decoding error.
	Err error
}

// Immutable marks it as safe to share.
func (Gap) Immutable() {}

// Change has the members of a topic, as a process receives them after [Presence.Deliver].
type Change[M any] struct {
	Family, Topic string
	Snapshot      Snapshot[M]
}

// Immutable marks it as safe to share.
func (Change[M]) Immutable() {}

// Deliver subscribes the calling process to a topic until it exits or calls stop. The process receives each message as
// a [Message], in Info or Receive, in the order of a [Subscription]. Messages that are already in its mailbox remain
// after stop.
//
// While the mailbox is full, messages wait within the limits of a Subscription. If any are lost, the process receives
// a [Gap] in their place. It exits with an error if the subscription cannot continue. In the constructor of a
// roster's process that has moved with its state, the subscription begins with a Gap.
//
// Deliver waits and fails as [Topics.Subscribe] does. Each call adds a subscription.
func (f *Topics[T]) Deliver(self *banyan.Self, topic string) (stop func(), err error) {
	ctx, cancel := context.WithCancel(self.Context())
	sub, err := f.Subscribe(ctx, topic)
	if err != nil {
		cancel()
		return nil, err
	}
	pid := self.PID()
	moved := succession.Continues(self)
	feed(ctx, self, func() error {
		if moved {
			if err := push(ctx, pid, Gap{f.name, topic, errMoved}); err != nil {
				return err
			}
		}
		return f.forward(ctx, sub, topic, pid)
	})
	return cancel, nil
}

var errMoved = fmt.Errorf("%w: the process has moved, and had no subscription meanwhile", ErrLagged)

// forward sends the messages of sub, and of the subscriptions that replace it, until ctx is done.
func (f *Topics[T]) forward(ctx context.Context, sub *Subscription[T], topic string, to banyan.PID) error {
	for {
		var missed error
		for value, err := range sub.All() {
			if err != nil {
				missed = err
			} else if err := push(ctx, to, Message[T]{f.name, topic, value}); err != nil {
				return err
			}
		}
		if missed == nil || errors.Is(missed, banyan.ErrNodeStopped) {
			return nil
		}
		var err error
		sub, err = f.Subscribe(ctx, topic) // before the Gap, so that nothing is lost after the process has read its state
		if err != nil {
			return err
		}
		if err := push(ctx, to, Gap{f.name, topic, missed}); err != nil {
			return err
		}
	}
}

// Deliver sends the calling process a [Change] with the current members of a topic, and another after each change,
// until it exits or calls stop. Changes are combined while its mailbox is full. The process exits with an error if
// [Presence.Watch] would fail later.
//
// It returns [ErrLimit] or [banyan.ErrNodeStopped].
func (f *Presence[M]) Deliver(self *banyan.Self, topic string) (stop func(), err error) {
	k, life := key{f.name, topic}, self.Context()
	if _, err := brokerFor(life, k); err != nil {
		return nil, k.wrap("watch", err)
	}
	ctx, cancel := context.WithCancel(life)
	pid := self.PID()
	feed(ctx, self, func() error {
		for snapshot, err := range f.Watch(ctx, topic) {
			if err == nil {
				err = push(ctx, pid, Change[M]{f.name, topic, snapshot})
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return cancel, nil
}

// feed runs forward in a goroutine of the process, which exits if that fails before ctx is done or the node stops.
func feed(ctx context.Context, self *banyan.Self, forward func() error) {
	self.Go(func(context.Context) error {
		if err := forward(); err != nil && ctx.Err() == nil && !errors.Is(err, banyan.ErrNodeStopped) {
			return fmt.Errorf("deliver to a process: %w", err)
		}
		return nil
	})
}

// maxPushDelay bounds the backoff between attempts to send to a full mailbox.
const maxPushDelay = 100 * time.Millisecond

// push sends m when the mailbox and its node have space for it.
func push(ctx context.Context, to banyan.PID, m any) error { //lint:any as for banyan.Send
	for delay := time.Millisecond; ; delay = min(2*delay, maxPushDelay) {
		err := banyan.Send(ctx, to, m)
		if !errors.Is(err, banyan.ErrMailboxFull) && !errors.Is(err, banyan.ErrNodeBusy) {
			return err
		}
		if !backoff.Sleep(ctx, delay) {
			return ctx.Err()
		}
	}
}
