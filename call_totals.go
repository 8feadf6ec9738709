// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/procinfo"
)

// callEnds counts the calls that have ended without a reply. Those with one cost nothing: each call knows how often
// it was used.
type callEnds struct {
	refused, timedOut, notDelivered, died, givenUp atomic.Uint64
	wrapped                                        atomic.Uint64 // generations that calls have used up
}

// callGens is how many generations a call has before it begins anew.
const callGens = 1 << 32

// countEnd notes how a call has ended without a reply, with its final state: for the caller, before the call is used
// again.
func (c *call) countEnd(state uint64) {
	n := &c.node.callEnds
	switch {
	case state&callDone != 0:
		n.refusal(c.err).Add(1)
	case state&callLate != 0:
		n.timedOut.Add(1)
	case state&callKilled != 0:
		n.died.Add(1)
	case state&callBroken != 0:
		n.givenUp.Add(1)
	default:
		n.notDelivered.Add(1)
	}
}

// refusal is what an error counts as that came in place of a reply.
func (n *callEnds) refusal(err error) *atomic.Uint64 {
	switch e := err.(type) {
	case *notDelivered:
		return &n.notDelivered
	case *ProcessError:
		if e.Delivered {
			return &n.died
		}
		return &n.notDelivered
	}
	return &n.refused
}

// used is how often a call was used that is not open.
func (c *call) used() uint64 {
	s := c.state.Load()
	gen := uint64(uint32(s >> callGen))
	if s&callOpen != 0 {
		return gen - 1
	}
	return gen
}

// CallTotals returns the node's call counts since it started. Its cost grows with the number of processes that
// make calls.
func (internals) CallTotals(n *Node) procinfo.CallTotals {
	e := &n.callEnds
	t := procinfo.CallTotals{Refused: e.refused.Load(), TimedOut: e.timedOut.Load(), NotDelivered: e.notDelivered.Load(), Died: e.died.Load(), GivenUp: e.givenUp.Load()}
	ended := n.sweeper.used() + e.wrapped.Load()
	t.Answered = ended - min(ended, t.Refused+t.TimedOut+t.NotDelivered+t.Died+t.GivenUp)
	return t
}

// used is how often all calls were used that the node has had.
func (s *sweeper) used() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.past
	for _, c := range s.all {
		n += c.used()
	}
	return n
}
