// SPDX-License-Identifier: Apache-2.0

package global

import (
	"maps"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// core is what the name server knows and decides: an event goes in, effects come out. It does nothing itself and knows no
// clock; random numbers come with newCore.
type core struct {
	node    atom
	locker  banyan.PID
	limits  limits
	overlap bool // overlapping partitions are allowed
	// peers are the nodes that we have a visible link to, as the transport knows them. Absent: not known yet.
	peers map[atom]peer

	// links are the connected nodes that take part: see hidden.go. Only these may speak to us.
	links map[atom]bool
	// sought are connected nodes that have yet to say whether they take part. It is empty on a visible node.
	sought map[atom]bool
	// known are the nodes that are in one cluster with us, with their versions: we have agreed with them on names.
	known map[atom]int
	// pending have begun to agree, removing were told that we part from them; synced is known as Sync sees it.
	pending   map[atom]int
	removing  map[atom]bool
	synced    map[atom]bool
	sessions  map[atom]*session
	waiting   map[int]map[atom]bool // for Sync: whom they wait for
	overlaps  map[atom]uint32       // see overlapped
	doubts    map[atom]bool         // they say that we know them, and we do not, since the last tick and before
	oldDoubts map[atom]bool
	// unsure are nodes that we have yet to agree with, since a message of that may have been lost: for so many checks.
	// hung counts how often that did not end by itself; the tick forgets those without a link.
	unsure, hung map[atom]int
	// oldRemoving are those of removing at the tick before; greeted counts the sessions that each node has begun since
	// then.
	oldRemoving map[atom]bool
	greeted     map[atom]int
	tag         int64 // of the newest session

	names    map[string]*entry
	locks    map[string]*lock
	uses     map[banyan.PID]*use
	lockDown bool // the global lock went with its holder: what is registered under it counts no more

	lost     map[lostKey]lostInfo
	creation int64 // ours, extended, see lost_connection
	opID     int64

	entropy antiEntropy

	out []effect
}

// peer is a node at the other end of a link.
type peer struct {
	banyan   bool // false: an Erlang node
	creation uint32
}

// limits bound what other nodes can make us hold.
type limits struct{ names, locks, nodes, lost int }

// use is what a process has: it is watched as long as it has anything.
type use struct {
	names, locks map[string]bool
	watched      bool // there is a link to its node
}

type effectKind uint8

const (
	doInfo       effectKind = iota // to the server on node: term
	doCast                         // the same, as a cast
	doHello                        // to the server on a hidden node: term
	doLocker                       // to our locker: msg, behind what was sent before
	doConnect                      // to node, then event connected
	doDisconnect                   // from node
	doAnew                         // the same, and connect again a little later: as strangers, who tell each other all
	doWatch                        // pid
	doUnwatch                      // pid
	doResolve                      // clashes of the session with node, then event resolvedClashes
	doSynced                       // the wait id is over
	doLog                          // text, node
)

// effect is one thing for the process around the core to do, in order.
type effect struct {
	kind    effectKind
	node    atom
	pid     banyan.PID
	term    any
	msg     lockerMsg
	tag     int64
	clashes []clash
	id      int
	text    string
}

func newCore(node atom, locker banyan.PID, l limits, overlap bool, tag, creation int64) *core {
	return &core{node: node, locker: locker, limits: l, overlap: overlap, tag: tag, creation: creation, links: map[atom]bool{}, known: map[atom]int{},
		pending: map[atom]int{}, removing: map[atom]bool{}, synced: map[atom]bool{}, sessions: map[atom]*session{},
		waiting: map[int]map[atom]bool{}, overlaps: map[atom]uint32{}, doubts: map[atom]bool{}, names: map[string]*entry{}, locks: map[string]*lock{},
		unsure: map[atom]int{}, hung: map[atom]int{}, greeted: map[atom]int{}, uses: map[banyan.PID]*use{}, lost: map[lostKey]lostInfo{}, peers: map[atom]peer{},
		sought: map[atom]bool{}, entropy: newAntiEntropy()}
}

func (c *core) do(e effect) { c.out = append(c.out, e) }

// take gives the effects of the last step.
func (c *core) take() []effect {
	out := c.out
	c.out = nil
	return out
}

func (c *core) info(node atom, parts ...any) {
	c.do(effect{kind: doInfo, node: node, term: etf.Tuple(parts)})
}

func (c *core) cast(node atom, parts ...any) {
	c.do(effect{kind: doCast, node: node, term: etf.Tuple(parts)})
}

func (c *core) tellLocker(m lockerMsg) { c.do(effect{kind: doLocker, msg: m}) }

func (c *core) log(node atom, text string) { c.do(effect{kind: doLog, node: node, text: text}) }

// linkUp: there is a visible link to a node.
func (c *core) linkUp(node atom) {
	if node == c.node || c.links[node] {
		return
	}
	c.links[node] = true
	for pid, u := range c.uses {
		if pid.Node == node && !u.watched {
			c.watch(pid, u)
		}
	}
	if _, known := c.known[node]; known { // others have told of it; see join
		c.cast(node, atom("in_sync"), c.node, true)
	}
	c.meet(node)
}

// linkDown: the link to a node is gone.
func (c *core) linkDown(node atom) {
	if !c.links[node] {
		return
	}
	delete(c.links, node)
	delete(c.doubts, node)
	delete(c.oldDoubts, node)
	delete(c.unsure, node)
	clear(c.entropy.differences) // the loss may have spoilt a repair
	c.entropy.rounds = digestRounds
	c.part(node, partLost)
	delete(c.peers, node)
	c.buryAll(node)
}

// see notes what the transport knows of the nodes that there are links to.
func (c *core) see(peers map[atom]peer) {
	for node := range c.links {
		if p, ok := peers[node]; ok {
			c.peers[node] = p
		}
	}
}

// amongOurselves reports whether no real Erlang node is visible to us, and a node, to which there may be no link any more, is not known as one.
func (c *core) amongOurselves(node atom) bool {
	for n := range c.links {
		if !c.peers[n].banyan {
			return false
		}
	}
	p, known := c.peers[node]
	return p.banyan || !known
}

// buryAll: what processes of a node have is gone with the link to it.
func (c *core) buryAll(node atom) {
	var gone []banyan.PID
	for pid := range c.uses {
		if pid.Node == node {
			gone = append(gone, pid)
		}
	}
	for _, pid := range gone {
		c.down(pid)
	}
}

// connected: an attempt to reach a node, that others know or where a process has a name, has ended. A link
// may be told before or after this.
func (c *core) connected(node atom, ok bool) {
	if !ok {
		if _, known := c.known[node]; known {
			c.log(node, "cannot connect to a node that others of the cluster know")
			c.part(node, partLost)
		}
		c.buryAll(node)
		return
	}
	for pid, u := range c.uses {
		if pid.Node == node && !u.watched {
			c.watch(pid, u)
		}
	}
}

// join makes links to nodes that others know, and tells them that we are in step.
func (c *core) join(nodes []atom) {
	for _, n := range nodes {
		switch {
		case n == c.node:
		case c.links[n]:
			c.cast(n, atom("in_sync"), c.node, true)
		default:
			c.do(effect{kind: doConnect, node: n})
		}
	}
}

// learn adds nodes to those that are known; it returns those that are new.
func (c *core) learn(list []member) (added []atom) {
	c.entropy.rounds = digestRounds
	for _, m := range list {
		if m.node == c.node || m.node == "" {
			continue
		}
		if _, ok := c.known[m.node]; ok {
			continue
		}
		if len(c.known) >= c.limits.nodes {
			c.log(m.node, "too many nodes, this one is left out")
			continue
		}
		c.known[m.node] = m.version
		delete(c.entropy.repairing, m.node)
		added = append(added, m.node)
	}
	if len(added) > 0 {
		c.tellLocker(lockerMsg{add: added})
	}
	return added
}

// members lists the nodes that are known.
func (c *core) members() []member {
	list := make([]member, 0, len(c.known))
	for n, v := range c.known {
		list = append(list, member{n, v})
	}
	coldsort.Sort(list, func(a, b member) int {
		if a.node < b.node {
			return -1
		}
		return 1
	})
	return list
}

// versionOf is what is known of a node's version; 0 is nothing.
func (c *core) versionOf(node atom) int {
	if v, ok := c.known[node]; ok {
		return v
	}
	return c.pending[node]
}

// potentially known are nodes that are known, or about to be.
func (c *core) potentially(node atom) bool {
	_, known := c.known[node]
	_, pending := c.pending[node]
	return known || pending
}

// inStep notes that a node agrees with us, for Sync.
func (c *core) inStep(node atom) {
	c.synced[node] = true
	c.noLongerAwaited(node)
}

func (c *core) noLongerAwaited(node atom) {
	for id, nodes := range c.waiting {
		if delete(nodes, node); len(nodes) == 0 {
			delete(c.waiting, id)
			c.do(effect{kind: doSynced, id: id})
		}
	}
}

// sync waits until all visible nodes agree with us, or are gone. Only some nodes if list is not nil.
func (c *core) sync(id int, list []atom) {
	if list == nil {
		for n := range c.links {
			list = append(list, n)
		}
		for n := range c.sought {
			list = append(list, n)
		}
	}
	wait := map[atom]bool{}
	for _, n := range list {
		if n != c.node && (c.links[n] || c.sought[n]) && !c.synced[n] {
			wait[n] = true
		}
	}
	if len(wait) == 0 {
		c.do(effect{kind: doSynced, id: id})
		return
	}
	c.waiting[id] = wait
}

// tick lets what was kept for a time go.
func (c *core) tick(now time.Time) {
	c.settleDoubts()
	for node := range c.removing {
		if c.oldRemoving[node] && c.links[node] {
			c.log(node, "disconnects from a node that was asked to do so, and did not")
			c.do(effect{kind: doDisconnect, node: node})
		}
	}
	c.oldRemoving = maps.Clone(c.removing)
	maps.DeleteFunc(c.hung, func(node atom, _ int) bool { return !c.links[node] })
	clear(c.greeted)
	c.expire(now)
}

func (c *core) expire(now time.Time) {
	for k, l := range c.lost {
		if now.After(l.until) {
			delete(c.lost, k)
		}
	}
}
