// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/pace"
)

// letter is what one node is to know of one child.
type letter interface{ About() string }

// outbox has the newest word on each child for one receiver, and sends it until it is taken: so it has at most one
// letter for each child, and none is lost.
type outbox[L letter] struct {
	mu      sync.Mutex
	letters map[string]L
	order   []string // of those in letters, the oldest first
	more    chan struct{}
	batches *atomic.Uint64 // sent so far, by all outboxes of one sender
}

func newOutbox[L letter](batches *atomic.Uint64) *outbox[L] {
	return &outbox[L]{letters: map[string]L{}, more: make(chan struct{}, 1), batches: batches}
}

func (o *outbox[L]) put(letters ...L) {
	o.mu.Lock()
	for _, l := range letters {
		if _, waits := o.letters[l.About()]; !waits {
			o.order = append(o.order, l.About())
		}
		o.letters[l.About()] = l
	}
	o.mu.Unlock()
	pace.Poke(o.more)
}

// letterBatch is how many letters go in one message.
const letterBatch = 500

func (o *outbox[L]) take() []L {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := min(len(o.order), letterBatch)
	list := make([]L, n)
	for i, about := range o.order[:n] {
		list[i] = o.letters[about]
		delete(o.letters, about)
	}
	o.order = o.order[n:]
	if len(o.order) == 0 {
		o.order = nil
	}
	return list
}

// run sends until ctx ends. seq numbers the batches: one that was sent twice has the same number.
func (o *outbox[L]) run(ctx context.Context, send func(ctx context.Context, seq uint64, batch []L) error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.more:
		}
		for batch := o.take(); len(batch) > 0; batch = o.take() {
			seq := o.batches.Add(1)
			for tries := 1; send(ctx, seq, batch) != nil; tries++ {
				if !backoff.Sleep(ctx, pause(tries)) {
					return
				}
			}
		}
	}
}
