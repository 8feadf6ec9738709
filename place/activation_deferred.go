// SPDX-License-Identifier: Apache-2.0

package place

import (
	"maps"
	"slices"
)

// deferredCalls has calls by the ids of their receipts. Only put needs it to be non-nil.
type deferredCalls struct {
	byID map[string]*stampedCall
	// moved has the ids of those that have taken another position, by their encoded stamps: see findElsewhere.
	moved   map[string]string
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

// sentAs returns the call that has arrived with a stamp, of which text is the encoding.
func (d *deferredCalls) sentAs(s *stamp, text string) *stampedCall {
	if d.len() > 0 && d.moved[text] != "" {
		return d.byID[d.moved[text]]
	}
	return d.get(s)
}

func (d *deferredCalls) put(c *stampedCall) {
	d.byID[c.receiptID()] = c
	if !c.moved {
		return
	}
	if d.moved == nil {
		d.moved = map[string]string{}
	}
	d.moved[c.text] = c.receiptID()
}

func (d *deferredCalls) remove(s *stamp) {
	if c := d.get(s); c != nil {
		delete(d.byID, s.receiptID())
		delete(d.moved, c.text)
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
	maps.DeleteFunc(d.moved, func(_, id string) bool { return d.byID[id] == nil })
	d.pruneAt = 2*len(d.byID) + 16
}
