// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/supervisor"
)

// The registered names of a node's part in the database.
const (
	frameName = "banyan_db_frames"
	rpcName   = "banyan_db"
)

func init() {
	banyan.RegisterCast[frameNote]("banyan_db_frame")
	banyan.RegisterCast[frameNudge]("banyan_db_nudge")
}

// transport brings the frames of the raft host to other nodes, over the links that the nodes have. A frame is dropped when there is no link or no room
// in it, or when too many wait: raft sends again.
//
// Each node has two senders, processes of its own, because what one process sends keeps its order on a link: entries and snapshots of
// some hundred kilobytes wait for each other, and what must be on time (heartbeats, votes, acknowledgements) passes them. The frames of a single
// small commit go to the link directly, when nothing waits that they would overtake.
type transport struct {
	heartbeats, entries *sender
}

// Send implements host.Transport, for the host on the disk.
func (c *transport) Send(f *host.Frame) { c.send(f, isFrame) }

// ramTransport is the transport for the host in memory.
type ramTransport struct {
	*transport
	db *database
}

// Send implements host.Transport. It is silent while the host on the disk is: other nodes do not call this one then,
// so it must not lead.
func (c ramTransport) Send(f *host.Frame) {
	if !c.db.silent() {
		c.send(f, isRAMFrame)
	}
}

// silent reports whether this node sends no frames, since its disk hangs or has failed.
func (d *database) silent() bool { return d.host().Stalled() || d.Err() != nil }

func (c *transport) send(f *host.Frame, kind byte) {
	light, heavy := split(f)
	if light != nil {
		c.heartbeats.put(packet{kind, light})
	}
	if heavy != nil {
		c.entries.put(packet{kind, heavy})
	}
}

// split parts a frame into what is small and urgent, and what is neither. All appends go one way, however small: one that overtakes
// another is refused. A frame without messages is a heartbeat.
func split(f *host.Frame) (light, heavy *host.Frame) {
	n := 0
	for i := range f.Messages {
		if isHeavy(&f.Messages[i]) {
			n++
		}
	}
	switch n {
	case 0:
		return f, nil
	case len(f.Messages):
		return nil, f
	}
	a, b := *f, *f
	a.Messages, b.Messages = make([]host.Message, 0, len(f.Messages)-n), make([]host.Message, 0, n)
	for _, m := range f.Messages {
		if isHeavy(&m) {
			b.Messages = append(b.Messages, m)
		} else {
			a.Messages = append(a.Messages, m)
		}
	}
	return &a, &b
}

func isHeavy(m *host.Message) bool {
	return m.Kind == host.KindChunk || m.Kind == host.KindRaft && m.Raft.GetType() == pb.MsgApp
}

// packet is a frame on its way to its node.
type packet struct {
	kind byte
	*host.Frame
}

// sender is a queue and the process that encodes and sends what is in it. It never waits for a link.
type sender struct {
	m     *member
	name  banyan.Atom // of the process
	limit int         // packets that may wait

	mu     sync.Mutex
	queue  []packet  // Invariant: if there is a packet in it, a nudge is on its way to the process, or the process is about to look
	busy   bool      // the process sends what it has taken from the queue
	large  time.Time // when it last sent a frame that a link may let others pass
	direct []byte    // buffer for frames that do not go by way of the process
	// asProcess is the context for those, so that they do not wait behind the messages of users' goroutines.
	asProcess context.Context
}

const (
	// directBytes is how long a frame may be that the core sends itself.
	directBytes = 4 << 10
	// largeBytes is a little less than a link sends in one piece. Small messages of other senders pass what is more.
	largeBytes = 63 << 10
	// largeFor is how long a large frame may wait in a link. An append that passes it is refused, and sent again.
	largeFor = 5 * time.Second
)

// isSingle reports whether a frame is what a single small commit or read sends: an entry or its acknowledgement, a
// quorum read or its answer, and what was held back of the commit before. To wake a process for it would cost more
// than to send it.
func isSingle(f *host.Frame) bool {
	appends, entries := 0, 0
	for i := range f.Messages {
		switch m := &f.Messages[i]; {
		case m.Kind == host.KindRead, m.Kind == host.KindReadReply:
		case m.Raft.GetType() == pb.MsgApp, m.Raft.GetType() == pb.MsgAppResp:
			appends++
			entries += len(m.Raft.GetEntries())
		default:
			return false
		}
	}
	return len(f.Messages) > 0 && appends <= 2 && entries <= 1 && frameBytes(f) <= directBytes
}

// sending is the process's own.
type sending struct {
	*sender
	buf []byte
}

// spec is the process. One that starts again begins with nothing: raft sends again.
func (s *sender) spec() supervisor.Spec {
	return supervisor.Worker(string(s.name), func(_ context.Context, self *banyan.Self) (*sending, error) {
		s.drop()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.asProcess = friend.Of[banyan.Node]().OnBehalfOf(s.m.ctx, self.PID())
		return &sending{sender: s}, nil
	}, supervisor.With(banyan.Name(s.name)))
}

func (s *sender) drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = nil
}

// put sends a packet, queues it, or drops it. It never waits: it is called by the host's core.
func (s *sender) put(p packet) {
	s.mu.Lock()
	n := len(s.queue)
	if n == 0 && !s.busy && isSingle(p.Frame) && time.Since(s.large) > largeFor {
		defer s.mu.Unlock()
		s.direct = s.m.sendFrame(s.asProcess, s.direct, p)
		return
	}
	if n < s.limit {
		s.queue = append(s.queue, p)
	}
	s.mu.Unlock()
	if n == 0 && banyan.Cast(s.m.ctx, banyan.At[*sending](s.name, s.m.node.Name()), frameNudge{}) != nil {
		s.drop() // the process is being started again, or ends with the database
	}
}

// frameNudge tells a sender that packets wait. There is one in its mailbox at most.
type frameNudge struct{}

// Cast sends what waits.
func (frameNudge) Cast(s *sending, self *banyan.Self) error {
	s.mu.Lock()
	packets := s.queue
	s.queue, s.busy = nil, true
	s.mu.Unlock()
	large := false
	for _, p := range joined(packets) {
		s.buf = s.m.sendFrame(self, s.buf, p)
		large = large || len(s.buf) > largeBytes
	}
	if cap(s.buf) > 1<<20 {
		s.buf = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy = false; large {
		s.large = time.Now()
	}
	return nil
}

// sendFrame encodes a packet into buf, which it returns, and sends it or drops it: raft sends again.
func (m *member) sendFrame(ctx context.Context, buf []byte, p packet) []byte {
	buf, err := p.Append(appendEnvelope(buf[:0], p.kind, m.cluster, m.node.Name()))
	if name := m.peers.name(p.To); name != "" && err == nil { // numbers and bytes: it cannot fail
		_ = banyan.Cast(banyan.NoWait(ctx), banyan.At[*frameServer](frameName, name), frameNote{buf})
	}
	return buf
}

// joinBytes is how long a frame may become by joining others to it, about.
const joinBytes = 64 << 10

// joined makes one frame of those that wait for the same node, as far as they are short: each costs its way over the link. The order of what goes to a node is kept.
func joined(packets []packet) []packet {
	if len(packets) < 2 {
		return packets
	}
	type way struct {
		to   uint64
		kind byte
	}
	type end struct{ at, bytes int }
	last := map[way]end{}
	list := packets[:0]
	for _, p := range packets {
		w, size := way{p.To, p.kind}, frameBytes(p.Frame)
		if e, ok := last[w]; ok && e.bytes+size <= joinBytes {
			into := list[e.at].Frame
			into.Messages = append(into.Messages, p.Messages...)
			last[w] = end{e.at, e.bytes + size}
			continue
		}
		last[w] = end{len(list), size}
		list = append(list, p)
	}
	return list
}

// frameBytes is about how long a frame will be.
func frameBytes(f *host.Frame) (n int) {
	for i := range f.Messages {
		m := &f.Messages[i]
		n += 64 + len(m.Data)
		for _, e := range m.Raft.GetEntries() {
			n += 32 + len(e.GetData())
		}
	}
	return n
}

// An envelope says what is in it and whose it is: kind(1), the cluster(8), the length(1) of the sender's name, and the name.
const (
	isFrame    = 1
	isRAMFrame = 3 // of the host in memory
)

func appendEnvelope(b []byte, kind byte, cluster uint64, name banyan.Atom) []byte {
	b = binary.BigEndian.AppendUint64(append(b, kind), cluster)
	b = append(b, byte(len(name)))
	return append(b, name...)
}

func cutEnvelope(b []byte) (kind byte, cluster uint64, name banyan.Atom, rest []byte, ok bool) {
	if len(b) < 10 || len(b) < 10+int(b[9]) {
		return 0, 0, "", nil, false
	}
	end := 10 + int(b[9])
	return b[0], binary.BigEndian.Uint64(b[1:]), banyan.Atom(b[10:end]), b[end:], true
}

// frameServer takes frames in: a process under a name that all nodes know.
type frameServer struct{ m *member }

// frameNote is a frame in its envelope.
type frameNote struct{ Data []byte }

// RepeatedIfLost exempts frames from flow control. Raft bounds its own traffic.
func (frameNote) RepeatedIfLost() {}

// Cast hands the frame to the host. One that is not for this database, or is no frame, costs nothing but itself.
func (m frameNote) Cast(g *frameServer, _ *banyan.Self) error {
	in := g.m
	kind, cluster, name, rest, ok := cutEnvelope(m.Data)
	if !ok {
		in.badFrames.Add(1)
		return nil
	}
	if cluster != in.cluster {
		in.stranger(name, cluster)
		return nil
	}
	e := &in.db.engine
	switch kind {
	case isFrame:
	case isRAMFrame:
		e = &in.db.ram
	default:
		in.badFrames.Add(1)
		return nil
	}
	f, err := host.Decode(rest)
	if err != nil || f.From == 0 || f.From == in.number || f.To != in.number {
		in.badFrames.Add(1)
		return nil
	}
	f.Origin = string(name)
	e.host().Run(isSingle(f), func(c *host.Core) {
		if c.Receive(f) {
			in.peers.learn(f.From, name)
		} else {
			in.twin(in.peers.name(f.From), name)
		}
	})
	return nil
}
