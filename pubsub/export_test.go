// SPDX-License-Identifier: Apache-2.0

package pubsub

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
)

// Retained counts everything that the broker of a node holds for topics, members and messages.
func Retained(node *banyan.Node) int {
	v, _ := brokers.Load(node)
	b := v.(*broker)
	b.mu.Lock()
	defer b.mu.Unlock()
	n := len(b.local) + len(b.topics) + len(b.rosters) + b.joined
	for _, t := range b.topics {
		t.mu.Lock()
		n += len(t.log)
		t.mu.Unlock()
	}
	for _, p := range b.peers {
		n += len(p.adds) + len(p.removes) + len(p.queue) + p.queueBytes + len(p.entries) + len(p.topics) + len(p.lost) + len(p.unsent)
	}
	return n
}

// Running reports whether the package still refers to a node.
func Running(node *banyan.Node) bool {
	_, ok := brokers.Load(node)
	return ok
}

// StallBroker keeps the broker of a node from handling messages for a while.
func StallBroker(node *banyan.Node, d time.Duration) error {
	v, _ := brokers.Load(node)
	return banyan.Cast(node.Context(context.Background()), v.(*broker).ref, stall{d})
}

type stall struct{ For time.Duration }

func (m stall) Cast(*broker, *banyan.Self) error {
	<-time.After(m.For)
	return nil
}
