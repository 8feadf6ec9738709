// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
)

// A ledger records the increments of one row and checks every reply against them.
//
// A linearizable counter returns at least the number of increments acknowledged before the request was sent, and at
// most the number sent before the reply arrived. A failed increment may or may not have been applied, so it counts as
// sent but not as acknowledged.
type ledger struct {
	workload workload
	existing []tally      // by key; empty if every request uses a new key
	nextKey  atomic.Int64 // the next unused key
	jobs     jobTally     // of the acknowledged requests

	mu      sync.Mutex
	created map[int]*tally // the new keys that were incremented
}

// A tally counts the increments of one key.
type tally struct{ sent, acknowledged atomic.Int64 }

func newLedger(w workload) *ledger {
	l := &ledger{workload: w, existing: make([]tally, w.keys), created: map[int]*tally{}}
	for i := 0; w.filled && i < w.keys; i++ {
		l.existing[i].sent.Store(1)
		l.existing[i].acknowledged.Store(1)
	}
	return l
}

// pick returns the key for the next request.
func (l *ledger) pick() int {
	if len(l.existing) > 0 {
		return rand.IntN(len(l.existing))
	}
	return int(l.nextKey.Add(1) - 1)
}

// name returns the key as the service sees it. Rows do not share keys. Keys are scrambled, like user IDs or UUIDs,
// so that neither side gets to append in key order.
func (l *ledger) name(key int) string { return keyName(l.workload.name, key) }

func keyName(row string, key int) string {
	const odd = 0x9e3779b97f4a7c15 // multiplication by an odd number is a bijection
	return row + "-" + strconv.FormatUint(uint64(key)*odd, 36)
}

func (l *ledger) tally(key int) *tally {
	switch {
	case key < len(l.existing):
		return &l.existing[key]
	case l.workload.op == opRead:
		return new(tally) // never incremented
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.created[key] == nil {
		l.created[key] = new(tally)
	}
	return l.created[key]
}

// request sends one request and checks the reply.
func (l *ledger) request(c *client, op operation, key int) error {
	if l.workload.op == opWorkflow {
		return requestWorkflow(c, op, l.name(key))
	}
	_, err := l.checkedValue(c, op, key)
	return err
}

// checkedValue is request that also returns the value, even if it is wrong.
func (l *ledger) checkedValue(c *client, op operation, key int) (int64, error) {
	t, name := l.tally(key), l.name(key)
	lowest := t.acknowledged.Load()
	if op != opRead {
		t.sent.Add(1)
		lowest++
	}
	value, err := c.do(op, name)
	if err != nil {
		return 0, fmt.Errorf("%s%s: %w", op, name, err)
	}
	if op != opRead {
		t.acknowledged.Add(1)
		l.jobs.addRequest(name, value, op.jobs())
	}
	if highest := t.sent.Load(); value < lowest || value > highest {
		return value, fmt.Errorf("%s%s: wrong value %d, want %d to %d", op, name, value, lowest, highest)
	}
	return value, nil
}

// audit reads back and checks every key that was incremented. It returns the number of acknowledged increments and
// the sum of the counters. No other request may be in flight.
func (l *ledger) audit(ctx context.Context, readers *load) (acknowledged, counted int64) {
	keys := len(l.existing) + len(l.created)
	var sum atomic.Int64
	readers.each(ctx, keys, func(c *client, key int) error {
		if l.workload.filled && l.existing[key].sent.Load() == 1 { // the load has not touched it
			sum.Add(1)
			return nil
		}
		value, err := l.checkedValue(c, opRead, key)
		sum.Add(value)
		if err != nil {
			return fmt.Errorf("final count: %w", err)
		}
		return nil
	})
	for key := range keys {
		acknowledged += l.tally(key).acknowledged.Load()
	}
	return acknowledged, sum.Load()
}
