// SPDX-License-Identifier: Apache-2.0

package host

// A quorum read finds out whether the replicas on this node have everything that their groups have committed. It
// takes one round trip for any number of groups, uses no clock, and does not wake a quiet group.
//
// For each group, the replica collects one answer from a majority of the voters, itself included if it votes. All
// answers are given after the read began, and must be of the replica's term, so no later leader had committed
// anything by then.
//
//   - If the leader is among them, its commit index covers all that was committed.
//   - Otherwise the highest last index does, because each committed entry is in the log of one of them. That entry may
//     never commit, so a replica that does not know it as committed asks the leader, too.
//
// The group is confirmed when the replica has applied that index, and its members are still those that it asked. A
// change of members that it has not seen would be a committed entry beyond that index.
//
// A quorum read may leave out any group, for example during an election or a joint configuration. The caller then
// uses Core.ReadIndex at the leader.

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/banyan-go/banyan/db/internal/state"
)

// QuorumRead names the groups of a quorum read.
type QuorumRead struct {
	Needed []uint64
	// Others are confirmed too, if that takes no further frame and no waiting. They may include needed groups.
	Others []uint64
	// AwaitOthers treats Others as needed until the read is widened.
	AwaitOthers bool
}

// Confirmed is a group whose replica here has everything that was committed when a quorum read began.
type Confirmed struct {
	Group uint64
	// Index is what the replica has applied at least.
	Index uint64
	// Current reports that the state at Index is exactly that of the moment when the read began. That moment is the
	// same for all groups of one read.
	Current bool
}

// round is a quorum read that is under way.
type round struct {
	seq         uint64
	polls       []poll
	awaitOthers bool
	done        func([]Confirmed)
}

type pollState uint8

const (
	pollAsking   pollState = iota
	pollApplying           // index is final, and the replica has not applied it yet
	pollConfirmed
	pollFailed
)

// poll is the part of a round that concerns one group.
type poll struct {
	r      *replica
	needed bool
	state  pollState

	// As of the beginning of the round.
	conf         *pb.ConfState
	term, commit uint64

	asked, answered uint64 // sets of positions in conf.Voters
	index           uint64 // that covers all commits, once a majority has answered
	fromLeader      bool   // index is the leader's commit index
}

// maxPolledVoters is the capacity of the sets of a poll.
const maxPolledVoters = 64

// ReadQuorum begins a quorum read, and returns its number. done is called once, with the groups that are confirmed.
// Messages may be lost, so the caller must call WidenRead and then EndRead if done is overdue.
func (c *Core) ReadQuorum(q QuorumRead, done func([]Confirmed)) (seq uint64) {
	c.seq++
	rd := &round{seq: c.seq, awaitOthers: q.AwaitOthers, done: done}
	rd.polls = make([]poll, 0, len(q.Needed)+min(len(q.Others), len(c.order)))
	for _, g := range q.Needed {
		c.addPoll(rd, g, true)
	}
	for _, g := range q.Others {
		if !slices.Contains(q.Needed, g) {
			c.addPoll(rd, g, false)
		}
	}
	var nodes []uint64 // that get a frame
	for i := range rd.polls {
		nodes = c.askMajority(rd, &rd.polls[i], nodes)
	}
	c.rounds[rd.seq] = rd
	c.settleRound(rd)
	return rd.seq
}

// inContact reports whether the replica has heard a leader in its term. One that has just started may have a log that
// was restored from a copy, and only a leader finds that out.
func (r *replica) inContact() bool { return r.rn != nil && !r.paused && !r.ending && r.lead != 0 }

// readAnswer returns what a voter contributes to a quorum read.
func (r *replica) readAnswer() (index uint64, fromLeader bool) {
	if r.leading && r.own != 0 && r.commit >= r.own {
		return r.commit, true
	}
	return r.seen, false
}

func (c *Core) addPoll(rd *round, group uint64, needed bool) {
	r := c.groups[group]
	if c.err != nil || r == nil || !r.inContact() {
		return
	}
	if r.applied.Term != r.term { // its state may be of a history that the group has lost
		return
	}
	voters := r.conf.Raft.GetVoters()
	if r.conf.Joint() || len(voters) > maxPolledVoters {
		return
	}
	p := poll{r: r, needed: needed, conf: r.conf.Raft, term: r.term, commit: r.commit}
	if self := slices.Index(voters, r.id); self >= 0 {
		p.asked, p.answered = 1<<self, 1<<self
		p.index, p.fromLeader = r.readAnswer()
	}
	rd.polls = append(rd.polls, p)
}

func (rd *round) awaits(p *poll) bool { return p.needed || rd.awaitOthers }

func (p *poll) isMajority(set uint64) bool {
	return bits.OnesCount64(set) > len(p.conf.GetVoters())/2
}

// askMajority asks as few voters as complete a majority. It returns nodes with those that it has added.
func (c *Core) askMajority(rd *round, p *poll, nodes []uint64) []uint64 {
	for !p.isMajority(p.asked) {
		voter, node := c.nextVoter(p, nodes)
		known := slices.Contains(nodes, node)
		if node == 0 || !known && !rd.awaits(p) {
			p.state = pollFailed
			return nodes
		}
		if !known {
			nodes = append(nodes, node)
		}
		c.askVoter(rd, p, voter)
	}
	c.advance(rd, p)
	return nodes
}

// nextVoter chooses among the reachable voters that were not asked yet. node is 0 if there is none.
func (c *Core) nextVoter(p *poll, nodes []uint64) (voter int, node uint64) {
	for i, id := range p.conf.GetVoters() {
		m, ok := p.r.conf.Member(id)
		if !ok || p.asked&(1<<i) != 0 || !c.peer(m.Node).up {
			continue
		}
		better := node == 0 || cmp.Or(
			first(!c.peer(m.Node).slowReads, !c.peer(node).slowReads),
			first(slices.Contains(nodes, m.Node), slices.Contains(nodes, node)),
			first(id == p.r.lead, p.conf.Voters[voter] == p.r.lead),
			first(c.isNear(m.Node), c.isNear(node)),
			cmp.Compare(m.Node-c.cfg.Node, node-c.cfg.Node)) < 0 // around a ring, to spread the load
		if better {
			voter, node = i, m.Node
		}
	}
	return voter, node
}

func (c *Core) isNear(node uint64) bool { return c.cfg.Zone(node) == c.cfg.Zone(c.cfg.Node) }

func (c *Core) askVoter(rd *round, p *poll, voter int) {
	if p.asked&(1<<voter) != 0 {
		return
	}
	p.asked |= 1 << voter
	m := Message{Kind: KindRead, Stream: c.run, Seq: rd.seq, Index: p.r.commit, Last: rd.awaits(p)}
	c.post(p.r, p.conf.Voters[voter], m)
}

// answerRead is the side of the voter that is asked.
func (c *Core) answerRead(r *replica, m *Message) {
	reply := Message{Kind: KindReadReply, Stream: m.Stream, Seq: m.Seq, Term: r.term, Refused: !r.inContact()}
	reply.Index, reply.Last = r.readAnswer()
	if r.leading && m.Last && m.Index < r.commit { // the reader is about to wait for what may be held here
		c.catchUp(r)
		c.wake(r)
	}
	c.post(r, m.From, reply)
}

// takeReadReply counts an answer. Receive settles its round after the frame, which has the other groups' answers.
func (c *Core) takeReadReply(node uint64, r *replica, m *Message) {
	if m.Stream != c.run {
		return
	}
	c.peer(node).slowReads = m.Refused
	rd := c.rounds[m.Seq]
	if rd == nil {
		return
	}
	i := slices.IndexFunc(rd.polls, func(p poll) bool { return p.r == r })
	if i < 0 || rd.polls[i].state != pollAsking {
		return
	}
	p := &rd.polls[i]
	voter := slices.Index(p.conf.GetVoters(), m.From)
	if voter < 0 {
		return
	}
	if !slices.Contains(c.answered, rd) {
		c.answered = append(c.answered, rd)
	}
	if m.Refused || m.Term != p.term {
		p.state = pollFailed
		return
	}
	p.answered |= 1 << voter
	switch {
	case m.Last:
		p.index, p.fromLeader = m.Index, true
	case !p.fromLeader:
		p.index = max(p.index, m.Index)
	}
	c.advance(rd, p)
}

// advance moves a poll on that is asking, as far as its answers allow.
func (c *Core) advance(rd *round, p *poll) {
	r := p.r
	if !p.isMajority(p.answered) {
		return
	}
	if !p.fromLeader && p.index > r.commit {
		leader := slices.Index(p.conf.GetVoters(), r.lead)
		if !rd.awaits(p) || leader < 0 || p.answered&(1<<leader) != 0 {
			p.state = pollFailed
			return
		}
		c.askVoter(rd, p, leader)
		return
	}
	p.index = max(p.index, p.commit)
	at := state.Applied{Index: p.index, Term: p.term}
	switch {
	case r.has(at):
		p.finish(nil)
	case !rd.awaits(p):
		p.state = pollFailed
	default:
		p.state = pollApplying
		c.Await(r.group, at, func(err error) {
			p.finish(err)
			c.settleRound(rd)
		})
	}
}

// finish ends a poll whose replica has applied its index, or has failed to.
func (p *poll) finish(err error) {
	p.state = pollConfirmed
	if err != nil || !p.r.inContact() || p.r.conf.Raft != p.conf {
		p.state = pollFailed
	}
}

// settleRound ends a round that waits for nothing any more.
func (c *Core) settleRound(rd *round) {
	for i := range rd.polls {
		if p := &rd.polls[i]; rd.awaits(p) && p.state < pollConfirmed {
			return
		}
	}
	c.EndRead(rd.seq)
}

// WidenRead asks all voters of the needed groups that are still open, and stops waiting for other groups. Later reads
// avoid the nodes that have not answered.
func (c *Core) WidenRead(seq uint64) {
	rd := c.rounds[seq]
	if rd == nil {
		return
	}
	rd.awaitOthers = false
	for i := range rd.polls {
		p := &rd.polls[i]
		if p.state != pollAsking {
			continue
		}
		for voter, id := range p.conf.GetVoters() {
			if m, ok := p.r.conf.Member(id); ok && p.asked&^p.answered&(1<<voter) != 0 {
				c.peer(m.Node).slowReads = true
			}
			if p.needed {
				c.askVoter(rd, p, voter)
			}
		}
	}
	c.settleRound(rd)
}

// EndRead ends a quorum read with what it has confirmed so far.
func (c *Core) EndRead(seq uint64) {
	rd := c.rounds[seq]
	if rd == nil {
		return
	}
	delete(c.rounds, seq)
	list := make([]Confirmed, 0, len(rd.polls))
	for i := range rd.polls {
		if p := &rd.polls[i]; p.state == pollConfirmed {
			list = append(list, Confirmed{Group: p.r.group, Index: p.index, Current: p.index == p.commit})
		}
	}
	rd.done(list)
}

// The timeouts of a quorum read. They decide nothing but who is asked.
const (
	WidenReadAfter = 10 * time.Millisecond
	EndReadAfter   = 200 * time.Millisecond
)

// ReadQuorum is Core.ReadQuorum from any goroutine, with its timeouts.
func (h *Host) ReadQuorum(ctx context.Context, q QuorumRead) []Confirmed {
	var seq uint64 // belongs to the core
	result := make(chan []Confirmed, 1)
	begin := func(c *Core) { seq = c.ReadQuorum(q, func(list []Confirmed) { result <- list }) }
	if !h.runIdle(begin) && !h.Do(begin) {
		return nil
	}
	if len(result) > 0 {
		return <-result
	}
	timeout := time.NewTimer(WidenReadAfter)
	defer timeout.Stop()
	for widened := false; ; widened = true {
		select {
		case list := <-result:
			return list
		case <-ctx.Done():
		case <-timeout.C:
			if !widened && h.Do(func(c *Core) { c.WidenRead(seq) }) {
				timeout.Reset(EndReadAfter - WidenReadAfter)
				continue
			}
		}
		h.Do(func(c *Core) { c.EndRead(seq) })
		return nil // the core may be blocked
	}
}
