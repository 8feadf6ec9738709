// SPDX-License-Identifier: Apache-2.0

package place

import (
	"maps"
	"slices"
)

// deferredCalls has calls by the ids of their receipts. Only put needs it to be non-nil.
type deferredCalls struct {
	byID    map[string]*stampedCall
	pruneAt int // the number of calls above which the expired ones are dropped
}

func (d *deferredCalls) len() int {
	if d == nil {
		return 0
	}
	return len(d.byID)
}

func (d *deferredCalls) get(s *stamp) *stampedCall {
	if d.len() == 0 {
		return nil
	}
	return d.byID[s.receiptID()]
}

func (d *deferredCalls) put(c *stampedCall) { d.byID[c.receiptID()] = c }

func (d *deferredCalls) remove(s *stamp) {
	if d.len() > 0 {
		delete(d.byID, s.receiptID())
	}
}

func (d *deferredCalls) all() []*stampedCall {
	if d == nil {
		return nil
	}
	return slices.Collect(maps.Values(d.byID))
}

// prune drops the unanswered calls that have expired before a horizon, if there are many. Nobody may ever answer them.
func (d *deferredCalls) prune(horizon func() int64) {
	if d == nil || len(d.byID) <= d.pruneAt {
		return
	}
	before := horizon()
	maps.DeleteFunc(d.byID, func(_ string, c *stampedCall) bool { return c.reply == nil && storedTime(c.expires) < before })
	d.pruneAt = 2*len(d.byID) + 16
}
