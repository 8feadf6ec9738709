// SPDX-License-Identifier: Apache-2.0

package global

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/banyan-go/banyan"
)

// antiEntropy finds nodes that know each other and have different names. Partitions of Banyan nodes may overlap, so a
// third node can change names at one of two, and be lost before the other hears of it.
//
// For a while after nodes have met or parted, all send a digest of their names at each check. A difference that stays
// the same is no change on its way. Then the two have a session anew, over the link that they have.
type antiEntropy struct {
	sums        map[atom]uint64 // of the names, by the node of their process
	rounds      int             // checks at which digests are yet to be sent
	differences map[atom]difference
	// repairing are not known until that session is over. Names that change meanwhile must not pass them by.
	repairing map[atom]bool
}

// difference is what a node's digest has differed by, so many times in a row.
type difference struct {
	by    uint64
	times int
}

const (
	digestRounds = 6
	differsAfter = 3 // times
	digestSize   = 16
)

func newAntiEntropy() antiEntropy {
	return antiEntropy{sums: map[atom]uint64{}, differences: map[atom]difference{}, repairing: map[atom]bool{}}
}

func hash(v ...any) uint64 {
	sum := sha256.Sum256(fmt.Appendln(nil, v...))
	return binary.BigEndian.Uint64(sum[:])
}

// toggle adds a name to the sums, or takes it out again.
func (a *antiEntropy) toggle(key string, pid banyan.PID) {
	a.sums[pid.Node] ^= hash(key, string(pid.Node), pid.ID, pid.Serial, pid.Creation)
	if a.sums[pid.Node] == 0 {
		delete(a.sums, pid.Node)
	}
}

// digest is 8 bytes for the members of the cluster, and 8 for the names of their processes. It is nil where names are
// not compared: beside Erlang nodes, and at the limit of names.
func (c *core) digest() []byte {
	if !c.amongOurselves(c.node) || len(c.names) >= c.limits.names {
		return nil
	}
	members, names := hash(string(c.node)), c.entropy.sums[c.node]
	for node := range c.known {
		members, names = members^hash(string(node)), names^c.entropy.sums[node]
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, members), names)
}

// sendDigests is called at each check.
func (c *core) sendDigests() {
	for node := range c.entropy.repairing {
		if c.node < node && c.session(node).his == nil { // his mailbox may have been full
			c.repair(node)
		}
	}
	if c.entropy.rounds == 0 {
		return
	}
	c.entropy.rounds--
	digest := c.digest()
	for _, m := range c.members() {
		if digest != nil && c.links[m.node] {
			c.info(m.node, atom("banyan_digest"), c.node, digest)
		}
	}
}

// compareDigest takes that of another node. Each difference is repaired once, by the smaller of the two names.
func (c *core) compareDigest(node atom, his []byte) {
	a, mine := &c.entropy, c.digest()
	_, known := c.known[node]
	if !known || !c.links[node] || mine == nil || !bytes.Equal(mine[:8], his[:8]) || bytes.Equal(mine, his) {
		delete(a.differences, node)
		return
	}
	d := a.differences[node]
	if by := binary.BigEndian.Uint64(mine[8:]) ^ binary.BigEndian.Uint64(his[8:]); by != d.by {
		d = difference{by: by}
	}
	d.times++
	a.differences[node] = d
	switch {
	case d.times < differsAfter:
		a.rounds = max(a.rounds, differsAfter)
	case d.times == differsAfter && c.node < node:
		c.log(node, "compares all names with a node that has other ones")
		c.repair(node)
	}
}

// repair begins a session with a node that believes to be in step.
func (c *core) repair(node atom) {
	c.info(node, atom("banyan_repair"), c.node)
	c.meetAgain(node)
}

// askedToRepair is the other end of repair.
func (c *core) askedToRepair(node atom) {
	if _, known := c.known[node]; known && c.links[node] {
		c.meetAgain(node)
	}
}

// meetAgain treats a node as one whose link was lost and is back. Its processes keep their names.
func (c *core) meetAgain(node atom) {
	c.overlapped(node)
	c.part(node, partSilent)
	c.entropy.repairing[node] = true
	c.meet(node)
}
