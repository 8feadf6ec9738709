// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"math/rand/v2"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// kinds are the kinds of files that a node has. Damage in the first two may make the log store forget its end without a word: pebble cannot tell it
// from a write that was torn if it is in the last 32 KiB of its log, nor anywhere in its manifest. A replica then forgets what it said
// last, and may say the contrary; the host notices if its state or its leader knows more. That is more than raft can bear while others come and go,
// so those two are only tried in calm.
var kinds = []string{"log/.log", "log/MANIFEST", "log/.sst", "log/OPTIONS", "state/.sst", "state/MANIFEST", "state/OPTIONS"}

// apart are the first kinds, which the nemesis leaves alone.
const apart = 2

// scenario plans the faults that the options name.
func (s *Sim) scenario() {
	n := s.nodes[0]
	for i := range s.o.Cuts {
		s.after(s.o.Length*time.Duration(i+1)/time.Duration(s.o.Cuts+1), s.planCut)
	}
	if s.o.Damage != "" {
		s.after(s.o.Length/6, func() { n.hasty = true; n.crash() }) // from then on its log has sorted tables, too
		s.after(s.o.Length/3, func() { s.damage(n, s.o.Damage) })
	}
	if s.o.PutBack {
		s.after(s.o.Length/4, func() { // then it starts anew: what it does in that life, the copy does not know
			if n.copied = n.disk.cut(); n.up {
				n.hasty = true
				n.crash()
			}
		})
		s.after(s.o.Length*2/3, func() { s.putBack(n) })
	}
	if s.o.Twin {
		s.after(s.o.Length/4, func() { s.twin(n) })
	}
	if s.o.Expel {
		s.after(s.o.Length/8, s.expel)
	}
	if s.o.Dawdle {
		s.after(0, s.lateness)
	}
	if s.o.Installing {
		s.after(0, s.breakInstallations)
		s.after(0, s.starve)
	}
	if s.o.Full {
		s.after(s.o.Length/3, func() { s.fill(n, s.o.Length/3) })
	}
}

// putBack gives the node the disk that was copied, as soon as the others can do without what it said since: it leads nothing then, and they lack nothing.
func (s *Sim) putBack(n *node) {
	ready := s.mayLose(n) && n.copied != nil
	for g := uint64(1); g <= uint64(s.o.Groups) && ready; g++ {
		l := s.leader(g)
		if st, ok := n.status(g); l == nil || ok && st.Leading {
			ready = false
			if ok && st.Leading {
				to := st.Conf.Members[s.rng.IntN(len(st.Conf.Members))].Replica
				n.do(func() { _ = n.core.Transfer(g, to) }) // a wish
			}
			continue
		}
		st, _ := l.status(g)
		for _, p := range st.Progress {
			ready = ready && p.Match >= st.Commit
		}
	}
	if !ready {
		if !s.calm {
			s.after(20*time.Millisecond, func() { s.putBack(n) })
		}
		return
	}
	s.note("the disk of node %d is put back from a copy", n.id)
	s.stats.Losses++
	n.stop()
	n.disk = newDisk(n.copied, n.disk.rng)
	n.copied, n.putBack = nil, true
	s.after(time.Millisecond, n.start)
}

// twin starts a node on a copy of another one's disk. The others must go on with the one that they know.
func (s *Sim) twin(n *node) {
	if !n.up {
		s.after(20*time.Millisecond, func() { s.twin(n) })
		return
	}
	t := &node{s: s, id: n.id, at: uint64(len(s.nodes)) + 1}
	t.disk = newDisk(n.disk.cut(), rand.New(rand.NewPCG(s.o.Seed, t.at)))
	s.note("a copy of node %d starts beside it", n.id)
	s.nodes = append(s.nodes, t)
	t.start()
}

// endTwin ends it, as people do who have read the log.
func (s *Sim) endTwin() {
	if len(s.nodes) > s.o.Nodes {
		s.nodes[s.o.Nodes].stop()
		s.nodes = s.nodes[:s.o.Nodes]
	}
}

// expel has some node end the session of another one that lives, and uses it. That one begins another.
func (s *Sim) expel() {
	if s.calm || s.trade.over {
		return
	}
	s.after(s.between(300*time.Millisecond, 1200*time.Millisecond), s.expel)
	n, by := s.nodes[s.rng.IntN(len(s.nodes))], s.nodes[s.rng.IntN(len(s.nodes))]
	if n == by || !n.up || !by.up || n.process == nil || by.process == nil || !s.trade.ready {
		return
	}
	session, life := n.process.txns.Session, n.life
	p := by.process
	p.spawn(func(t *task) {
		for !t.dead && n.life == life {
			if p.endSessions(p.limit(t), func(x txn.Session) bool { return x == session }, true) == nil && !t.dead {
				s.note("%v has ended the session of %v", by, n)
				s.stats.Expelled++
				return
			}
		}
	})
}

// lateness has each node apply entries late now and then.
func (s *Sim) lateness() {
	n := s.nodes[s.rng.IntN(len(s.nodes))]
	if n.lag = s.between(0, 800*time.Millisecond); s.calm {
		n.lag = 0
		return
	}
	s.after(s.between(50*time.Millisecond, 300*time.Millisecond), s.lateness)
}

// starve keeps a node away from a group until the leader has cut off what that node lacks, and must send a snapshot.
func (s *Sim) starve() {
	if s.calm {
		return
	}
	again := 300 * time.Millisecond
	g := 1 + uint64(s.rng.IntN(s.o.Groups))
	if l := s.leader(g); l != nil {
		st, _ := l.status(g)
		m := st.Conf.Members[s.rng.IntN(len(st.Conf.Members))]
		switch n := s.nodes[m.Node-1]; {
		case keeps(l) && !keeps(n):
			l.do(func() { _ = l.core.Transfer(g, m.Replica) }) // a wish
		case !keeps(l) && n != l:
			s.partition(n, 0)
			s.after(s.between(2*time.Second, 3*time.Second), s.net.heal)
			again = s.between(5*time.Second, 7*time.Second)
		}
	}
	s.after(again, s.starve)
}

// breakInstallations lets nodes crash while a snapshot replaces what they have. Others lead afterwards, who may have the entries still; see arrived.
func (s *Sim) breakInstallations() {
	if s.calm {
		return
	}
	s.after(time.Millisecond, s.breakInstallations)
	for _, n := range s.nodes {
		n.lag = 5 * time.Millisecond
		for g := uint64(1); g <= uint64(s.o.Groups); g++ {
			if st, ok := n.status(g); !ok || !st.Installing {
				continue
			}
			if l, err := n.log.Load(g); err == nil && l.Marker() != nil && s.chance(50) {
				s.stats.Broken++
				n.hasty = true
				n.crash()
				s.lockOut(g)
				break
			}
		}
	}
}

// lockOut takes away who leads a group and has sent a snapshot of it, for a while. Whoever leads next needs the node that has just crashed, which gets its entries, and learns of
// those that were committed before it has the others acknowledged.
func (s *Sim) lockOut(g uint64) {
	if l := s.leader(g); l != nil && !keeps(l) {
		s.partition(l, 0)
		s.after(s.between(2*time.Second, 4*time.Second), s.net.heal)
	}
}

// keeps reports whether a node keeps its entries, where others send a snapshot.
func keeps(n *node) bool { return n.id%2 == 0 }

// arrived is when a node has applied something. If it has come by entries just to where a snapshot would have brought it, its state becomes durable there, as it may at any
// time, and it crashes when it has acknowledged more.
func (n *node) arrived() {
	s := n.s
	for g := uint64(1); g <= uint64(s.o.Groups) && len(n.noted) > 0; g++ {
		at, _, err := n.state.Load(g)
		if n.noted[g] == 0 || err != nil || at.Index < n.noted[g] {
			continue
		}
		if at.Index == n.noted[g] && n.state.Flush() == nil {
			s.note("%v has come to where a snapshot would have brought group %d", n, g)
			s.stats.Arrived++
			life := n.life
			s.after(s.between(5*time.Millisecond, 300*time.Millisecond), func() {
				if n.up && n.life == life {
					n.hasty = true
					n.crash()
				}
			})
		}
		delete(n.noted, g)
	}
}

// planCut lets the power go at one of the next syncs of some node, before it or after it, and at the latest in half a second. Nobody keeps what was not
// synced.
func (s *Sim) planCut() {
	n := s.nodes[s.rng.IntN(len(s.nodes))]
	if l := s.leader(1 + uint64(s.rng.IntN(s.o.Groups))); l != nil && s.chance(50) {
		n = l
	}
	if !n.up {
		s.powerCut()
		return
	}
	n.power = true
	n.disk.crashAt, n.disk.after, n.disk.keep = n.disk.syncs+1+s.rng.IntN(6), s.chance(30), 0
	s.note("the power will go at sync %d of node %d", n.disk.crashAt, n.id)
	s.after(500*time.Millisecond, func() {
		if n.power && n.up {
			n.crash()
		}
	})
}

// powerCut ends all nodes at once.
func (s *Sim) powerCut() {
	s.note("the power goes")
	s.stats.PowerCuts++
	for _, n := range s.nodes {
		if n.up {
			n.hasty = true
			n.crash()
		}
	}
}

// damage flips a bit in one of the node's files while it is down.
func (s *Sim) damage(n *node, kind string) {
	if !s.mayLose(n) {
		return
	}
	n.hasty = true
	n.crash()
	hit := n.disk.rot(kind)
	s.note("a bit of node %d flips: %s", n.id, hit)
	if hit == "" {
		return
	}
	n.rotten = true
	s.stats.Damages++
	s.stats.Losses++
}

// fill lets the node's disk be full for a while.
func (s *Sim) fill(n *node, d time.Duration) {
	if !n.up {
		return
	}
	s.note("the disk of node %d is full for %v", n.id, d)
	s.stats.Full++
	n.full = s.now + d
	n.disk.mu.Lock()
	n.disk.full = true
	n.disk.mu.Unlock()
}

// jump moves a node's clock forward.
func (s *Sim) jump(n *node) {
	ticks := 1 + s.rng.IntN(40)
	s.note("the clock of node %d jumps by %d ticks", n.id, ticks)
	s.stats.Jumps++
	for range ticks {
		n.do(func() { n.core.Tick() })
	}
}
