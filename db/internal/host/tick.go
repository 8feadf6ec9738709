// SPDX-License-Identifier: Apache-2.0

package host

import (
	"cmp"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Tick moves time on by one tick.
func (c *Core) Tick() {
	if c.err != nil {
		return
	}
	c.ticks++
	c.ranking++ // a zone may have changed, or a node may be back
	c.campaigns = c.cfg.Campaigns
	c.allowance = min(c.allowance, 0) + c.snapshotRate() // a large row is paid off
	for _, r := range c.order {
		if r.rn != nil && !r.quiet {
			c.tickLazy(r)
			c.tick(r)
		}
	}
	c.tickPeers()
	c.urgent = c.urgent || c.lingered // what nobody waits for becomes durable within two ticks all the same
	c.lingered = len(c.pending) > 0
	c.tickStreams()
	c.maintain()
}

// busySnapshotBytes is how much of snapshots a node sends per tick while it is short of CPU.
const busySnapshotBytes = 256 << 10

func (c *Core) snapshotRate() int {
	if c.cfg.Busy != nil && c.cfg.Busy() {
		return min(c.cfg.SnapshotBytes, busySnapshotBytes)
	}
	return c.cfg.SnapshotBytes
}

func (c *Core) tick(r *replica) {
	if r.leading {
		if c.confirmRemoval(r, r.id); c.hushes(r) { // it may be the only voter
			return // a heartbeat behind it would wake all whom it sends to sleep
		}
		_ = c.safely(func() error { r.rn.Tick(); return nil }) // the host has the error
		c.touch(r)
		return
	}
	// raft's own election timer is random by a source that no seed reaches, and knows no budget. So raft is told the time,
	// which it needs to judge the votes of others, and the decision to campaign is made here.
	r.rn.TickQuiesced()
	r.elapsed++
	if r.elapsed < r.timeout || r.paused {
		return
	}
	if !r.conf.Voter(r.id) { // by an election it cannot find out that it was removed, or that the others know
		r.wait(c)
		for _, m := range r.conf.Members {
			if m.Replica != r.id {
				c.post(r, m.Replica, Message{Kind: KindWake, Term: r.term})
			}
		}
		return
	}
	c.campaign(r)
}

func (c *Core) campaign(r *replica) {
	if c.campaigns == 0 {
		return // the next tick has room again
	}
	c.campaigns--
	r.eager = max(r.eager-1, 0)
	r.wait(c)
	c.touch(r)
	_ = c.safely(r.rn.Campaign) // raft declines where it must not
}

// orphan lets a replica look for another leader soon, since the node that leads is known to be away: all that are left have the same order.
func (c *Core) orphan(r *replica, node uint64) {
	if r.rn == nil || r.leading || r.paused {
		return
	}
	_ = r.rn.ForgetLeader() // or the replicas would wait for its silence before they vote
	c.wake(r)
	c.turn(r) // which finds that there is no leader, and would wait as long as usual for another
	r.elapsed, r.timeout = 0, 1+2*r.rank(node)
}

// rank is this replica's place in the order in which the voters without a node campaign after its death: if all did at once, none would win. All
// know the same members, so each finds the same order; it begins elsewhere for each group, so that what the node led is spread.
func (r *replica) rank(without uint64) int {
	n, mine := 0, 0
	for _, m := range r.conf.Members {
		if m.Node == without || !r.conf.Voter(m.Replica) {
			continue
		}
		if m.Replica == r.id {
			mine = n
		}
		n++
	}
	if n == 0 {
		return 0
	}
	return (mine + int(r.group%uint64(n))) % n
}

// splitVoteTicks is how long a split vote is given to produce a leader anyway, as it can with five voters.
const splitVoteTicks = 3

// splitVote handles the vote request of a rival candidate of the same term. Nodes that miss their leader at different
// times can campaign in the same tick despite their ranks. The candidate with the later log, or else the lower ID,
// tries again soon, so that the group does not wait for another election timeout.
func (r *replica) splitVote(rival *pb.Message) {
	last := r.log.Last()
	if cmp.Or(cmp.Compare(last.Term, rival.GetLogTerm()), cmp.Compare(last.Index, rival.GetIndex()), cmp.Compare(rival.GetFrom(), r.id)) > 0 {
		r.timeout = min(r.timeout, r.elapsed+splitVoteTicks)
	}
}

// wake lets a group tick again.
func (c *Core) wake(r *replica) {
	r.idle = 0
	if !r.quiet || r.rn == nil {
		return
	}
	r.quiet = false
	r.wait(c)
	if !r.leading && r.lead != 0 {
		c.post(r, r.lead, Message{Kind: KindWake, Term: r.term})
	}
}

// hushes lets a group that has been idle stop ticking, once all its replicas have everything.
func (c *Core) hushes(r *replica) bool {
	r.idle++
	if c.cfg.QuietTicks < 0 || r.idle < c.cfg.QuietTicks || len(r.reads)+len(r.asking)+len(r.waiters) > 0 || r.conf.Joint() {
		return false
	}
	last := r.log.Last().Index
	s := r.rn.BasicStatus()
	if s.LeadTransferee != 0 || s.GetCommit() != last || r.applied.Index != last || r.seen != last {
		return false
	}
	all, voters, heard := true, 0, 0
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		m, _ := r.conf.Member(id)
		up := m.Node == c.cfg.Node || c.peer(m.Node).up
		all = all && (p.Match == last || !up) // one that is away wakes the group when it comes back
		all = all && (id == r.id || !up || p.State == tracker.StateReplicate)
		if !p.IsLearner {
			voters++
			if up {
				heard++
			}
		}
	})
	if !all || 2*heard <= voters { // without a majority it goes on, until raft has it step down
		return false
	}
	for _, m := range r.conf.Members {
		if m.Replica != r.id {
			c.post(r, m.Replica, Message{Kind: KindQuiet, Term: r.term, Index: last})
		}
	}
	r.quiet = true
	r.log.Forget()
	return true
}

// hush is the follower's side of it.
func (c *Core) hush(r *replica, m *Message) {
	s := r.rn.BasicStatus()
	if m.Term == s.GetTerm() && r.lead == m.From && s.GetCommit() == m.Index && r.log.Last().Index == m.Index && r.seen == m.Index {
		c.catchUp(r)
		r.quiet = true
		r.log.Forget()
		return
	}
	c.post(r, m.From, Message{Kind: KindWake, Term: r.term}) // something is missing here
}
