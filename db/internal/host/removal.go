// SPDX-License-Identifier: Apache-2.0

package host

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/banyan-go/banyan/db/internal/state"
)

// A removed replica is left in place until a quorum knows that the removal is committed. Members that do not know it
// still need its vote. The leader finds that out from the answers to its heartbeats. Any other member assumes it if
// the group still has a leader after two election timeouts.

const (
	// confirmTicks after a removal, an answer is to a heartbeat that carried its commit.
	confirmTicks = 2
	goneTicks    = 22
)

// removal is a change of the members that has been applied here.
type removal struct {
	at       uint64 // the tick
	index    uint64 // of the log, no lower than that of the change
	removed  []state.Member
	informed []uint64 // the voters that have answered since
}

// then returns the removal after a further change. m may be nil.
func (m *removal) then(tick, index uint64, before, after state.Conf) *removal {
	next := &removal{at: tick, index: index}
	if m != nil && !m.known(tick) {
		next.removed = m.removed
	}
	for _, member := range before.Members {
		if _, ok := after.Member(member.Replica); !ok {
			next.removed = append(next.removed, member)
		}
	}
	return next
}

func (m *removal) known(tick uint64) bool { return m == nil || tick-m.at >= goneTicks }

// confirmRemoval counts the answer to a heartbeat, and dismisses the removed replicas once a quorum has given one.
func (c *Core) confirmRemoval(r *replica, from uint64) {
	m := r.removal
	if m == nil || !r.leading || r.conf.Joint() || c.ticks-m.at < confirmTicks {
		return
	}
	voters, informed := 0, 0
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == from && p.Match >= m.index && !slices.Contains(m.informed, id) {
			m.informed = append(m.informed, id)
		}
		if !p.IsLearner {
			voters++
			if id == r.id || slices.Contains(m.informed, id) {
				informed++
			}
		}
	})
	if 2*informed <= voters {
		return
	}
	r.removal = nil
	for _, gone := range m.removed {
		c.reply(gone.Node, &Message{Group: r.group, From: gone.Replica, To: r.id}, KindGone)
	}
}
