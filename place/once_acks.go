// SPDX-License-Identifier: Apache-2.0

package place

import (
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A record keeps the reply to a numbered call for as long as the call may be resent. To keep it from growing with the
// number of calling nodes, a caller acknowledges a reply in the stamp of its next call to any entity on the same node.
// The record then drops the reply with its next change. A lost acknowledgement only keeps the reply until it expires.

const (
	maxAcks        = 16 // in one stamp
	maxPendingAcks = 256
)

// pendingAcks has the numbers of the calls to one node that have been answered, and not acknowledged yet.
type pendingAcks struct {
	mu   sync.Mutex
	seqs []uint64
}

// acksFor returns the acknowledgements for a node, or nil if that is "".
func (c *caller) acksFor(node banyan.Atom) *pendingAcks {
	if node == "" {
		return nil
	}
	acks, ok := c.acks.Load(node)
	if !ok {
		if c.ackedNodes.Add(1)%maxAckedNodes == 0 { // most of them are gone
			c.acks.Clear()
		}
		acks, _ = c.acks.LoadOrStore(node, &pendingAcks{})
	}
	return acks.(*pendingAcks)
}

const maxAckedNodes = 1024

func (p *pendingAcks) add(seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.seqs) < maxPendingAcks {
		p.seqs = append(p.seqs, seq)
	}
}

// take moves the latest ones to the end of list.
func (p *pendingAcks) take(list []uint64) []uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	rest := max(len(p.seqs)-maxAcks, 0)
	list, p.seqs = append(list, p.seqs[rest:]...), p.seqs[:rest]
	return list
}

// ackedCalls has hashes of the acknowledgements that a node has received. A later one may replace an earlier one.
type ackedCalls [1 << 15]atomic.Uint64

func (t *ackedCalls) slot(caller, seq uint64) (*atomic.Uint64, uint64) {
	h := store.Mix(caller ^ store.Mix(seq))
	return &t[h%uint64(len(t))], h
}

func (t *ackedCalls) add(caller uint64, seqs []uint64) {
	for _, seq := range seqs {
		slot, h := t.slot(caller, seq)
		slot.Store(h)
	}
}

func (t *ackedCalls) has(caller, seq uint64) bool {
	slot, h := t.slot(caller, seq)
	return slot.Load() == h
}
