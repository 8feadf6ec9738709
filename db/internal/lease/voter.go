// SPDX-License-Identifier: Apache-2.0

package lease

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"maps"
	"time"

	"github.com/banyan-go/banyan/internal/coldsort"
)

// voter is the side of a node that supports others, or lets them be declared down.
type voter struct {
	forgets Time // when the supports of earlier processes have ended
	// longest is the longest support that may still count, or 0 if that is the TTL. It is durable before one is given.
	longest time.Duration
	// floorSince is when the floor has last risen in this process.
	floorSince Time
	// supports are in memory only.
	supports map[Life]support
	// grants: the round in which a life was granted away. Durable before anybody hears of it.
	grants map[Life]uint64
	// floor is the version of voters below which no heartbeats are taken, durable is what is written down of it.
	floor, durable uint64
	ticked         Time // the last tick
	calm           Time // after a stall: no judgement before it
	lingers        Time // when grants that nobody has used are told again
}

// support is what a voter has of a life's newest heartbeat. Of one that it has not heard yet num is 0, and until is when its
// first heartbeat should have come.
type support struct {
	num   uint64
	until Time
}

// noteStall notes a stall of this node.
func (c *Core) noteStall(now Time) {
	if now-c.voter.ticked > c.cfg.stall() {
		c.voter.calm = now + c.cfg.TTL/3
		c.voter.ticked = now
	}
}

// supported takes a heartbeat, or refuses it by silence.
func (c *Core) supported(now Time, m Message) {
	v := &c.voter
	if m.TTL > c.cfg.TTL || m.Conf < v.floor || m.Life.Node != m.From {
		return
	}
	if over, ok := c.view.member(m.Life); ok && over.Over {
		return
	}
	if _, granted := v.grants[m.Life]; granted {
		return
	}
	if m.Num <= v.supports[m.Life].num {
		return // it was late, and says nothing of now
	}
	v.supports[m.Life] = support{m.Num, now + c.cfg.Support}
	c.sendSaved(Message{Kind: KindAck, To: m.From, Life: m.Life, Num: m.Num, TTL: c.longSupport()})
}

// longSupport returns the length of this voter's supports, or 0 if that is the TTL.
func (c *Core) longSupport() time.Duration {
	if c.cfg.Support == c.cfg.TTL {
		return 0
	}
	return c.cfg.Support
}

// recordSupport raises longest at once, and lowers it when the longer supports have ended.
func (c *Core) recordSupport(now Time) {
	v, own := &c.voter, c.longSupport()
	if own > v.longest || own < v.longest && now >= v.forgets {
		v.longest = own
		c.dirty = true
	}
}

func (c *Core) raiseFloor(now Time, version uint64) {
	if v := &c.voter; version > v.floor {
		v.floor = version
		v.floorSince = now
	}
}

// outlastsTTL reports whether a support that was given below the floor may last for more than another TTL. That is all
// that a leader waits for before it drops the old voters.
func (c *Core) outlastsTTL(now Time) bool {
	v := &c.voter
	ends := max(v.forgets, v.floorSince+c.cfg.forgotten(c.cfg.Support))
	return ends > now+c.cfg.forgotten(c.cfg.TTL)
}

// ended reports whether this voter supports a life no more, as far as it can judge. It cannot judge one that it does not know.
func (c *Core) ended(now Time, l Life) bool {
	v := &c.voter
	if now < v.forgets {
		return false
	}
	s, known := v.supports[l]
	return known && now >= v.calm && now >= s.until
}

// expect gives lives the time of a lease for their first heartbeat: those that have just become known, and all when this node
// has just become a voter, whom nobody has sent heartbeats to before.
func (c *Core) expect(now Time, wasVoter bool) {
	v := &c.voter
	until := now + c.cfg.Support
	anew := !wasVoter && c.view.Conf.Has(c.cfg.Node)
	for _, m := range c.view.Members {
		if s, known := v.supports[m.Life]; !m.Over && (!known || anew) {
			s.until = max(s.until, until)
			v.supports[m.Life] = s
		}
	}
}

// asked says whether a life is silent here. It changes nothing.
func (c *Core) asked(now Time, m Message) {
	kind := KindAlive
	if c.ended(now, m.Life) {
		kind = KindSilent
	}
	c.send(Message{Kind: kind, To: m.From, Life: m.Life, Num: m.Num, TTL: c.longSupport()})
}

// claimed grants a round, if it can.
func (c *Core) claimed(now Time, m Message) {
	v := &c.voter
	mb, known := c.view.member(m.Life)
	if !known || mb.Over || m.Num <= mb.Cancelled {
		return
	}
	grant := Message{Kind: KindGrant, To: m.From, Life: m.Life, Num: m.Num}
	switch r, granted := v.grants[m.Life]; {
	case granted && r > m.Num:
		return
	case granted && r == m.Num:
		c.sendSaved(grant)
		return
	case !c.ended(now, m.Life):
		c.send(Message{Kind: KindAlive, To: m.From, Life: m.Life})
		return
	}
	v.grants[m.Life] = m.Num
	c.dirty = true
	c.sendSaved(grant)
}

// know promises to take no heartbeats of voters of the past.
func (c *Core) know(now Time, m Message) {
	v := &c.voter
	if m.Conf > v.floor {
		return // not heard of in the log yet; the leader asks again
	}
	if c.outlastsTTL(now) {
		return // likewise
	}
	if v.durable < v.floor {
		c.dirty = true
	}
	c.sendSaved(Message{Kind: KindKnown, To: m.From, Conf: v.floor})
}

// linger tells what was granted and came to nothing, so that whoever leads now ends it.
func (c *Core) linger(now Time) {
	v := &c.voter
	if len(v.grants) == 0 {
		v.lingers = now + c.cfg.TTL
		return
	}
	if now < v.lingers {
		return
	}
	v.lingers = now + c.cfg.TTL/2
	for _, l := range sortedLives(v.grants) {
		for _, to := range c.view.Conf.Voters() {
			c.sendSaved(Message{Kind: KindGrant, To: to, Life: l, Num: v.grants[l]})
		}
	}
}

// forget drops what the log has settled.
func (v *voter) forget(now Time, view *View) {
	for l, s := range v.supports {
		if m, ok := view.member(l); (m.Over || !ok) && now >= s.until {
			delete(v.supports, l)
		}
	}
	for l, r := range v.grants {
		if m, ok := view.member(l); ok && (m.Over || m.Cancelled >= r) {
			delete(v.grants, l) // also in what is saved next; an old grant that comes back after a start is voided by the next view
		}
	}
}

func sortedLives[V any](m map[Life]V) []Life {
	return coldsort.Sorted(maps.Keys(m), func(a, b Life) int {
		if a.Node != b.Node {
			return int(a.Node) - int(b.Node)
		}
		return int(a.Inc) - int(b.Inc)
	})
}

// save encodes what must survive.
func (v *voter) save() []byte {
	b := binary.AppendUvarint([]byte{format}, v.floor)
	b = binary.AppendUvarint(b, uint64(len(v.grants)))
	for _, l := range sortedLives(v.grants) {
		for _, n := range []uint64{l.Node, l.Inc, v.grants[l]} {
			b = binary.AppendUvarint(b, n)
		}
	}
	if v.longest != 0 { // released builds ignore it
		b = binary.AppendUvarint(b, uint64(v.longest))
	}
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// ErrSaved is returned for saved bytes that are damaged: this node must not vote any more under its number.
var ErrSaved = errors.New("the stored lease state is damaged")

func (v *voter) load(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	if len(b) < 5 || b[0] != format || crc32.ChecksumIEEE(b[:len(b)-4]) != binary.BigEndian.Uint32(b[len(b)-4:]) {
		return ErrSaved
	}
	b = b[1 : len(b)-4]
	next := func() uint64 {
		x, n := binary.Uvarint(b)
		if n <= 0 {
			b = nil
			return 0
		}
		b = b[n:]
		return x
	}
	v.floor = next()
	v.durable = v.floor
	for n := next(); n > 0 && len(b) > 0; n-- {
		l := Life{next(), next()}
		v.grants[l] = next()
	}
	v.longest = time.Duration(next())
	return nil
}
