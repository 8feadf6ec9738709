// SPDX-License-Identifier: Apache-2.0

package host

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/banyan-go/banyan/db/internal/state"
)

const (
	// A stream has at most window chunks under way, and sends none while windowBytes are.
	window, windowBytes = 4, 256 << 10
	// The chunks under way are repeated after a timeout between these bounds. It follows how long acknowledgements take,
	// so that duplicates do not fill a slow link.
	minResendTicks, maxResendTicks = 10, 140
	// giveUpTicks without progress fail a transfer.
	giveUpTicks = 300
	// patientTicks is how long the other node of a transfer may be silent, as on a congested link.
	patientTicks = 50
)

// outgoing is a snapshot on its way to another replica.
type outgoing struct {
	r       *replica
	to      uint64
	msg     *pb.Message // raft's, which goes with each chunk
	stream  uint64
	export  *state.Export
	sent    uint64 // chunks
	taken   uint64
	unacked []Message // the chunks after taken
	bytes   uint64    // that were taken
	size    uint64    // of the whole snapshot, estimated
	all     bool      // the last one was sent
	stalled int       // ticks since one was taken
	resent  int       // stalled at the last repeat
	timeout int       // ticks until the next repeat
}

func (o *outgoing) close() {
	if o.export != nil {
		_ = o.export.Close() // a view of memory and files: nothing is lost
		o.export = nil
	}
}

// offer begins to send a snapshot, or queues it behind others.
func (c *Core) offer(r *replica, m *pb.Message) {
	for _, o := range append(c.outgoing, c.waiting...) {
		if o.r == r && o.to == m.GetTo() {
			return
		}
	}
	c.seq++
	c.waiting = append(c.waiting, &outgoing{r: r, to: m.GetTo(), msg: m, stream: c.seq, timeout: minResendTicks})
}

// end takes a stream off the list and tells raft how it went.
func (c *Core) end(o *outgoing, ok bool) {
	o.close()
	for i, x := range c.outgoing {
		if x == o {
			c.outgoing = append(c.outgoing[:i:i], c.outgoing[i+1:]...)
			break
		}
	}
	if o.r.rn == nil || c.groups[o.r.group] != o.r {
		return
	}
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	o.r.rn.ReportSnapshot(o.to, status)
	c.touch(o.r)
}

// pump sends as many chunks as windows, allowance and places permit.
func (c *Core) pump() {
	for len(c.outgoing) < c.cfg.Snapshots && len(c.waiting) > 0 {
		o := c.waiting[0]
		c.waiting = c.waiting[1:]
		if !o.r.leading || c.groups[o.r.group] != o.r {
			continue
		}
		e, err := c.cfg.State.Export(o.r.group)
		if err != nil {
			c.fail(err)
			return
		}
		o.export, o.size = e, e.Size()
		// What is sent is the state of now, which may be newer than raft asked for.
		o.msg = &pb.Message{Type: o.msg.Type, To: o.msg.To, From: o.msg.From, Term: o.msg.Term, Snapshot: &pb.Snapshot{
			Metadata: &pb.SnapshotMetadata{ConfState: e.Conf.Raft, Index: new(e.At.Index), Term: new(e.At.Term)}}}
		c.outgoing = append(c.outgoing, o)
	}
	for i := 0; i < len(c.outgoing); i++ {
		o := c.outgoing[i]
		for o.open() && c.allowance > 0 {
			if !c.chunk(o) {
				return
			}
		}
	}
}

// open reports whether another chunk may be sent. The first has no rows, and must be accepted before any follow: the
// receiver takes only a few snapshots at a time, and refused ones must not fill its link.
func (o *outgoing) open() bool {
	under := 0
	for _, m := range o.unacked {
		under += len(m.Data)
	}
	return !o.all && len(o.unacked) < window && under < windowBytes && (o.taken > 0 || o.sent == 0)
}

func (c *Core) chunk(o *outgoing) bool {
	o.sent++
	m := Message{Kind: KindChunk, Stream: o.stream, Seq: o.sent, Term: o.r.term, Raft: o.msg}
	var err error
	if o.sent == 1 {
		m.Data = state.AppendMembers(o.export.Conf.AppendHead(nil), o.export.Conf.Members)
	} else if m.Data, m.Last, err = o.export.Next(c.cfg.ChunkBytes); err != nil {
		c.fail(err)
		return false
	}
	o.all, o.unacked = m.Last, append(o.unacked, m)
	c.sendChunk(o, m)
	return true
}

func (c *Core) sendChunk(o *outgoing, m Message) {
	c.allowance -= len(m.Data) + 100
	c.post(o.r, o.to, m)
}

// chunkTaken is the receiver's answer.
func (c *Core) chunkTaken(r *replica, m *Message) {
	for _, o := range c.outgoing {
		if o.r != r || o.stream != m.Stream || o.to != m.From {
			continue
		}
		switch {
		case m.Refused:
			c.end(o, false)
		case m.Last:
			c.end(o, true)
		case m.Seq > o.taken && m.Seq <= o.sent:
			for ; o.taken < m.Seq; o.taken++ {
				o.bytes, o.unacked = o.bytes+uint64(len(o.unacked[0].Data)), o.unacked[1:]
			}
			o.timeout = min(max(minResendTicks, 4*o.stalled, o.timeout*7/8), maxResendTicks)
			o.stalled, o.resent = 0, 0
		}
		return
	}
}

// tickStreams repeats chunks that may have been lost, and gives up what does not move.
func (c *Core) tickStreams() {
	for _, o := range append([]*outgoing(nil), c.outgoing...) {
		if len(o.unacked) > 0 {
			o.stalled++
		}
		to, member := o.r.conf.Member(o.to)
		switch {
		case !o.r.leading || c.groups[o.r.group] != o.r || !member, o.stalled > giveUpTicks, c.Silent(to.Node) > patientTicks:
			c.end(o, false)
		case o.stalled-o.resent >= o.timeout:
			o.resent, o.timeout = o.stalled, min(2*o.timeout, maxResendTicks)
			for _, m := range o.unacked {
				c.sendChunk(o, m)
			}
		}
	}
	for _, g := range sortedKeys(c.incoming) {
		in := c.incoming[g]
		if in.stalled++; in.stalled > giveUpTicks {
			c.dropIncoming(in)
		}
	}
}
