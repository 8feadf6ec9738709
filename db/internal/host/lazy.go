// SPDX-License-Identifier: Apache-2.0

package host

import (
	"cmp"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/banyan-go/banyan/db/internal/state"
)

// An entry is lazy if no reader waits for it on a follower: see Config.Lazy. The leader sends such entries at once
// only to the eager followers, which are as many as complete its quorum. The others get them in one message with the
// next tick. Followers learn of their commit with the next message, and apply them at their own next tick.
//
// All of this only delays messages, which Raft allows. The delay ends early
//
//   - with the next entry that is not lazy, with a read on a follower, and before a transfer of leadership;
//   - when a commit is overdue: see Core.Hurry. A follower that then answers before an eager one takes its place.

// Limits of what is held for one follower, and of what a follower leaves unapplied.
const (
	maxLazyEntries = 64
	maxLazyBytes   = 128 << 10
)

// follower is another replica as its leader sees it in the current term.
type follower struct {
	id, node uint64
	voter    bool
	eager    bool
	// acked is the last index that it has acknowledged. It is 0 while Raft looks for the end of its log, and nothing is
	// held then.
	acked uint64
	told  uint64 // the last commit index that was sent
	held  *pb.Message
	bytes int // of the entries of held
}

// laziness is a replica's part in this file.
type laziness struct {
	prompt uint64 // the index of the last entry that is not lazy

	// Of a leader.
	followers []*follower
	ranking   uint64 // Core.ranking when the eager ones were chosen
	// awaited is a number from Core.holds while the entry at awaitedIndex is neither committed nor sent to all; else 0.
	awaited, awaitedIndex uint64

	// Of a follower: committed entries, as a message to raft.LocalApplyThread, and their size.
	unapplied      *pb.Message
	unappliedBytes int
}

// notePrompt finds the last of the entries, which are being appended, that is not lazy.
func (c *Core) notePrompt(r *replica, entries []*pb.Entry) {
	for _, e := range entries {
		if data := e.GetData(); e.GetType() != pb.EntryNormal || len(data) <= header || !c.cfg.Lazy(data[header:]) {
			r.prompt = e.GetIndex()
		}
	}
}

func entryBytes(entries []*pb.Entry) (n int) {
	for _, e := range entries {
		n += len(e.GetData())
	}
	return n
}

// follower returns nil for a replica that is not a member as far as this one has applied.
func (c *Core) follower(r *replica, id uint64) *follower {
	if r.ranking != c.ranking || r.followers == nil {
		c.chooseEager(r)
	}
	for _, f := range r.followers {
		if f.id == id {
			return f
		}
	}
	return nil
}

// chooseEager ranks the voters, and makes the first ones eager. The rank is that of the node, so the groups that are
// led here share frames and syncs. One eager follower is in another zone, if there is such a voter.
func (c *Core) chooseEager(r *replica) {
	before, voters := r.followers, 0
	r.followers, r.ranking = make([]*follower, 0, len(r.conf.Members)), c.ranking
	for _, m := range r.conf.Members {
		f := &follower{id: m.Replica, node: m.Node}
		if i := slices.IndexFunc(before, func(old *follower) bool { return old.id == m.Replica }); i >= 0 {
			f = before[i]
		}
		f.voter = r.conf.Voter(m.Replica)
		if f.voter {
			voters++
		}
		if m.Replica != r.id {
			r.followers = append(r.followers, f)
		}
	}
	near := func(f *follower) bool { return c.cfg.Zone(f.node) == c.cfg.Zone(c.cfg.Node) }
	slices.SortFunc(r.followers, func(a, b *follower) int {
		p, q := c.peer(a.node), c.peer(b.node)
		return cmp.Or(first(a.voter, b.voter), first(p.up, q.up), cmp.Compare(q.won, p.won), first(!near(a), !near(b)),
			cmp.Compare(a.node-c.cfg.Node, b.node-c.cfg.Node)) // around a ring, so that each node follows one other
	})
	far := false
	for i, f := range r.followers {
		f.eager = f.voter && (i < voters/2 || r.conf.Joint() || !far && !near(f))
		far = far || f.eager && !near(f)
		if f.eager && len(f.held.GetEntries()) > 0 {
			c.sendHeld(r, f)
		}
	}
}

// first orders true before false.
func first(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// rerank chooses the eager followers of all groups again.
func (c *Core) rerank() {
	c.ranking++
	for _, r := range c.order {
		if r.leading && !r.quiet {
			c.chooseEager(r)
		}
	}
}

// holdAppend reports whether it has held an append. If not, m now includes what was held before.
func (c *Core) holdAppend(r *replica, m *pb.Message) bool {
	if !r.leading {
		return false
	}
	f := c.follower(r, m.GetTo())
	if f == nil {
		return false
	}
	bytes := entryBytes(m.Entries)
	if h := f.held; h != nil && h.GetTerm() == m.GetTerm() && h.GetIndex()+uint64(len(h.Entries)) == m.GetIndex() {
		m.Index, m.LogTerm, m.Entries = h.Index, h.LogTerm, append(h.Entries, m.Entries...)
		f.held, bytes = nil, bytes+f.bytes
	} else {
		c.sendHeld(r, f)
		m.Entries = slices.Clip(m.Entries) // they are part of Raft's log
	}
	if f.acked == 0 || f.told < r.prompt || f.eager && len(m.Entries) > 0 || len(m.Entries) >= maxLazyEntries || bytes >= maxLazyBytes {
		f.told = m.GetCommit()
		return false
	}
	f.held, f.bytes = m, bytes
	c.awaitCommit(r)
	return true
}

func (c *Core) sendHeld(r *replica, f *follower) {
	if m := f.held; m != nil {
		f.held, f.told = nil, m.GetCommit()
		c.post(r, f.id, Message{Kind: KindRaft, Raft: m})
	}
}

// catchUp ends all delays of a replica.
func (c *Core) catchUp(r *replica) {
	for _, f := range r.followers {
		c.sendHeld(r, f)
	}
	r.awaited = 0
	if m := r.unapplied; m != nil {
		r.unapplied, r.unappliedBytes = nil, 0
		c.apply(r, m)
	}
}

// tickLazy is catchUp before a tick. The heartbeat replaces an append that has only the commit index.
func (c *Core) tickLazy(r *replica) {
	for _, f := range r.followers {
		if h := f.held; h != nil && len(h.Entries) == 0 && f.acked >= h.GetIndex() {
			f.held = nil
		}
	}
	c.catchUp(r)
}

// acknowledged sees a follower's answer to an append before Raft does.
func (c *Core) acknowledged(r *replica, m *pb.Message) {
	if !r.leading || m.GetTerm() != r.term {
		return
	}
	f := c.follower(r, m.GetFrom())
	if f == nil {
		return
	}
	if m.GetReject() {
		f.acked, f.held = 0, nil // it would be rejected, too
		return
	}
	f.acked = max(f.acked, m.GetIndex())
	overtaken := func(other *follower) bool { return other.eager && other.acked < f.acked }
	if f.voter && !f.eager && f.acked > r.commit && slices.ContainsFunc(r.followers, overtaken) {
		c.peer(f.node).won = c.ranking + 1
		c.rerank()
	}
}

// awaitCommit updates r.awaited.
func (c *Core) awaitCommit(r *replica) {
	if r.awaited != 0 && r.commit < r.awaitedIndex {
		return
	}
	r.awaited = 0
	for _, f := range r.followers {
		if n := len(f.held.GetEntries()); n > 0 && f.voter && f.held.Entries[n-1].GetIndex() > r.commit {
			c.holds++
			r.awaited, r.awaitedIndex = c.holds, f.held.Entries[n-1].GetIndex()
			return
		}
	}
}

// Awaited names the oldest commit that depends on the eager followers alone, or returns 0. The runner calls Hurry if
// the result stays the same for longer than a commit should take.
func (c *Core) Awaited() (oldest uint64) {
	for _, r := range c.order {
		if r.awaited != 0 {
			c.awaitCommit(r)
		}
		if r.awaited != 0 && (oldest == 0 || r.awaited < oldest) {
			oldest = r.awaited
		}
	}
	return oldest
}

// Hurry sends the entries that are not committed to all followers.
func (c *Core) Hurry() {
	for _, r := range c.order {
		if r.awaited != 0 {
			c.catchUp(r)
		}
	}
}

// applySoon queues committed entries, or leaves them to the next tick.
func (c *Core) applySoon(r *replica, m *pb.Message) {
	r.unappliedBytes += entryBytes(m.Entries)
	if h := r.unapplied; h != nil {
		m.Entries, m.Responses = append(h.Entries, m.Entries...), append(h.Responses, m.Responses...)
	} else {
		m.Entries = slices.Clip(m.Entries)
	}
	r.unapplied = m
	if r.leading || r.quiet || len(r.reads) > 0 || r.queued < r.prompt ||
		len(m.Entries) >= maxLazyEntries || r.unappliedBytes >= maxLazyBytes {
		r.unapplied, r.unappliedBytes = nil, 0
		c.apply(r, m)
	}
}

// outrun handles the request for a vote of a replica that lacks entries, as a lazy follower does. That candidate cannot
// win, so this replica campaigns without waiting for its turn.
func (c *Core) outrun(r *replica, m *pb.Message) {
	last := r.log.Last()
	behind := cmp.Or(cmp.Compare(m.GetLogTerm(), last.Term), cmp.Compare(m.GetIndex(), last.Index)) < 0
	if !behind || r.leading || r.paused || r.outran || r.former == 0 || !r.conf.Voter(r.id) || r.lead != 0 && r.elapsed < c.cfg.ElectionTicks {
		return
	}
	r.outran = true
	earlier := slices.DeleteFunc(slices.Clone(r.conf.Members), func(o state.Member) bool {
		return o.Replica >= r.id || o.Replica == r.former || o.Replica == m.GetFrom() || !r.conf.Voter(o.Replica)
	})
	r.timeout = min(r.timeout, r.elapsed+len(earlier))
	if len(earlier) == 0 {
		c.campaign(r)
	}
}
