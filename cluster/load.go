// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"encoding/binary"
	"math"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/procinfo"
)

const (
	// loadEvery is how often a node looks at its own load; it reports it when it has changed by more than an eighth.
	loadEvery = time.Second
	// loadAtLeast is how often it reports it all the same.
	loadAtLeast = 10 * time.Second
	// perMember slows the looks down, and restPerMember the unchanged reports, because all members hear each report. An
	// idle cluster of any size then spreads the same number.
	perMember, restPerMember = 10 * time.Millisecond, 3 * time.Second
	// turnsPart is the part of a processor's time that counting turns may take: one in so many. It looks at every process.
	turnsPart = 500
)

// meter measures this node's load.
type meter struct {
	node  *banyan.Node
	names []metrics.Sample

	turns []turned // by the number of the process
	rate  float64  // of turns, when they were last counted; negative: not yet
	at    time.Time
	next  time.Time // when they are counted again
}

// turned is what a process had done when it was last looked at.
type turned struct {
	serial uint32
	turns  uint64
}

func newMeter(n *banyan.Node) *meter {
	return &meter{node: n, rate: -1, names: []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}, {Name: "/memory/classes/heap/objects:bytes"}}}
}

// read measures.
func (m *meter) read(now time.Time) Load {
	metrics.Read(m.names)
	if !now.Before(m.next) {
		m.countTurns(now)
		m.next = now.Add(turnsPart * time.Since(now))
	}
	s := m.node.Stats()
	l := Load{At: now, Processors: runtime.GOMAXPROCS(0), Processes: s.Processes, Queued: s.QueuedBytes, Turns: m.rate}
	if v := m.names[0].Value; v.Kind() == metrics.KindUint64 {
		l.Runnable = int(v.Uint64())
	}
	if v := m.names[1].Value; v.Kind() == metrics.KindUint64 {
		l.Memory = v.Uint64()
	}
	return l
}

// countTurns counts those since the last time, but not those of processes that have ended meanwhile.
func (m *meter) countTurns(now time.Time) {
	did := uint64(0)
	friend.Of[banyan.Node]().BriefSamples(m.node, func(s *procinfo.Sample) bool {
		i := int(s.PID.ID)
		if i >= len(m.turns) {
			m.turns = append(m.turns, make([]turned, i+1-len(m.turns)+i/4)...)
		}
		was := m.turns[i]
		if was.serial != s.PID.Serial { // it has begun since
			was.turns = 0
		}
		did += s.Turns - min(was.turns, s.Turns)
		m.turns[i] = turned{s.PID.Serial, s.Turns}
		return true
	})
	if d := now.Sub(m.at).Seconds(); !m.at.IsZero() && d > 0 {
		m.rate = float64(did) / d
	}
	m.at = now
}

// differs reports whether a report is worth sending.
func (l Load) differs(old Load) bool {
	far := func(a, b, least float64) bool { return math.Abs(a-b) > max(least, max(a, b)/8) }
	return far(float64(l.Runnable), float64(old.Runnable), 2) || far(float64(l.Memory), float64(old.Memory), 1<<20) ||
		far(float64(l.Queued), float64(old.Queued), 4096) || far(float64(l.Processes), float64(old.Processes), 8) || far(l.Turns, old.Turns, 50)
}

// loadLoop reports this node's load. It is not aligned: it would count the other periodic work as runnable goroutines.
func (c *Cluster) loadLoop() {
	m := newMeter(c.node)
	var sent Load
	heard := 0 // members at the last report: new ones have not had it
	for seq, n := uint32(1), 1; c.sleep(loadEvery+time.Duration(n)*perMember, nil); {
		now := time.Now()
		l := m.read(now)
		if sent.At.IsZero() || l.differs(sent) || n > heard || now.Sub(sent.At) >= max(loadAtLeast, time.Duration(n)*restPerMember) {
			sent, heard = l, n
			c.g.Report(encodeLoad(c.node.Name(), c.id.Instance, seq, l))
			seq++
		}
		c.mu.Lock()
		c.core.report(c.node.Name(), c.id.Instance, seq, l)
		n = len(c.core.names)
		c.mu.Unlock()
		c.tellPredecessors()
	}
}

// lastReport is the number of an instance's last report, its goodbye. No other report gets as far.
const lastReport = math.MaxUint32

// encodeLoad writes a report: the name's length and the name, instance, number, runnable, processors, memory, processes,
// queued, turns. decodeLoad passes over what follows, so that a later version may add to it.
func encodeLoad(name banyan.Atom, instance uint64, seq uint32, l Load) []byte {
	b := appendText(nil, string(name))
	b = binary.BigEndian.AppendUint64(b, instance)
	b = binary.BigEndian.AppendUint32(b, seq)
	for _, v := range []uint64{uint64(max(l.Runnable, 0)), uint64(l.Processors), l.Memory, uint64(l.Processes), uint64(max(l.Queued, 0)), uint64(l.Turns + 1)} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// goodbye is the report of an instance that leaves. Its record says so too, but of a node the gossip passes on only the last that it has heard, which soon is
// that it is gone: who hears that first never gets the record. The byte behind it is for nodes that know a goodbye by that, and not by its number.
func goodbye(name banyan.Atom, instance uint64) []byte {
	return append(encodeLoad(name, instance, lastReport, Load{Turns: -1}), 1)
}

func decodeLoad(b []byte, at time.Time) (name banyan.Atom, instance uint64, seq uint32, l Load, last, ok bool) {
	if len(b) < 1 || len(b) < 1+int(b[0])+12 {
		return
	}
	name = banyan.Atom(b[1 : 1+int(b[0])])
	b = b[1+int(b[0]):]
	instance, seq = binary.BigEndian.Uint64(b), binary.BigEndian.Uint32(b[8:])
	b = b[12:]
	var v [6]uint64
	for i := range v {
		n := 0
		if v[i], n = binary.Uvarint(b); n <= 0 || v[i] > math.MaxInt64 {
			return name, instance, seq, l, false, false
		}
		b = b[n:]
	}
	l = Load{At: at, Runnable: int(v[0]), Processors: int(v[1]), Memory: v[2], Processes: int(v[3]), Queued: int64(v[4]), Turns: float64(v[5]) - 1}
	return name, instance, seq, l, seq == lastReport, true
}
