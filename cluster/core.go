// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// core decides who the members are. It is pure: it gets what was heard, and gives the events that follow. Not safe for concurrent
// use.
//
// A name may have several instances: one that is gone and its successor, or, by mistake, two that live. One is the member:
//
//   - of those that are not over: one that is heard before one that is silent, then one that has joined before one that is
//     joining, then of two that are heard the older one, and of two that are silent the last one;
//   - if all are over, the one with the highest incarnation.
//
// With proof only those count that have proved on a link who they are: see life.unproved.
//
// An instance is over when it has left, when another of its name says that it has established that (record.over), and when it
// was declared down.
type core struct {
	self  banyan.Atom
	proof bool // links ask for more than the gossip does; set once
	names map[banyan.Atom]*lives
	links map[banyan.Atom]uint32 // to whom there is a link, members or not, by their creation: 0 if it is not known
}

// lives is all that is known of a name.
type lives struct {
	by map[uint64]*life // by instance
	// over: all up to this incarnation are gone. Invariant: at least the record.over of each life that is not unproved, and never falls.
	over Incarnation
	// linked: there is a link. lost: there was one, or should be. quiet: nothing comes over it. cut: somebody else hears it all the same, or
	// though there is no link.
	linked, lost, quiet, cut bool
	via                      banyan.Atom // whom the link goes through
	changed                  time.Time   // when the member was last seen to change, for expire
}

// life is one instance.
type life struct {
	record
	addr  string
	alive bool // the gossip hears it
	// timedOut: this node has given it up before the gossip has, see liveness.go. Any sign of life ends that.
	timedOut bool
	// unproved: it takes part in the gossip, and has not had a link with this node yet. It is no member, and what it says of others
	// of its name is not believed.
	unproved bool
	// load is from the report with the highest number, seq. Each life has its own: a report is passed on while it
	// counts as new, so the reports of two lives that displaced each other would circulate forever.
	load Load
	seq  uint32
}

const (
	// maxNames bounds how many nodes are known; for a new one the one that has been gone for longest is forgotten.
	maxNames = 10000
	// maxLives bounds how many instances of one name are; those that are over go first, then those that are silent.
	maxLives = 8
)

func newCore(self banyan.Atom) *core {
	return &core{self: self, names: map[banyan.Atom]*lives{}, links: map[banyan.Atom]uint32{}}
}

func (c *core) linked(name banyan.Atom) bool {
	_, ok := c.links[name]
	return ok
}

// room reports whether a name is known, or may become so: nobody who is heard is kept out by who is gone.
func (c *core) room(name banyan.Atom) bool {
	if c.names[name] != nil || len(c.names) < maxNames {
		return true
	}
	_, ok := c.longestGone()
	return ok
}

// longestGone is the node to be forgotten first when there are too many: of those that are over the one that has been
// for longest, and if there are none, of those that nobody hears.
func (c *core) longestGone() (name banyan.Atom, ok bool) {
	var over bool
	var since time.Time
	for n, l := range c.names {
		m, known := l.member()
		if n == c.self || known && !m.State.Over() && m.Reach != Unreachable {
			continue
		}
		isOver := !known || m.State.Over()
		if !ok || isOver && !over || isOver == over && l.changed.Before(since) {
			name, ok, over, since = n, true, isOver, l.changed
		}
	}
	return name, ok
}

// change does something to a name, and tells what it led to.
func (c *core) change(name banyan.Atom, now time.Time, do func(l *lives)) []Event {
	l := c.names[name]
	var events []Event
	if l == nil {
		if len(c.names) >= maxNames {
			gone, ok := c.longestGone()
			if !ok {
				return nil
			}
			events = c.change(gone, now, func(l *lives) { clear(l.by) })
		}
		l = &lives{by: map[uint64]*life{}, linked: c.linked(name), changed: now}
		c.names[name] = l
	}
	was, had := l.member()
	do(l)
	is, has := l.member()
	if has && had && is.Instance != was.Instance && l.lost && !l.linked {
		l.lost, l.quiet, l.cut, l.via = false, false, false, "" // that link was to the predecessor
		is, _ = l.member()
	}
	if len(l.by) == 0 {
		delete(c.names, name)
	}
	news := difference(was, had, is, has)
	if len(news) > 0 {
		l.changed = now
	}
	return append(events, news...)
}

// alive: the gossip hears an instance, which says r.
func (c *core) alive(r record, addr string, now time.Time) []Event {
	return c.change(r.name, now, func(l *lives) {
		x := l.by[r.instance]
		if x == nil {
			if len(l.by) >= maxLives && !l.evict() {
				return
			}
			x = &life{record: r}
			l.by[r.instance] = x
			creation, linked := c.links[r.name]
			x.unproved = c.proof && r.name != c.self && (!linked || creation != r.creation)
		} else if r.newer(x.record) {
			x.record = r
		}
		if x.addr, x.alive, x.timedOut = addr, true, false; !x.unproved {
			l.over = max(l.over, r.over)
		}
	})
}

// silent: nobody hears an instance.
func (c *core) silent(name banyan.Atom, instance uint64, now time.Time) []Event {
	if c.names[name] == nil {
		return nil
	}
	return c.change(name, now, func(l *lives) {
		if x := l.by[instance]; x != nil {
			x.alive, x.timedOut = false, false
		}
	})
}

// probed: an instance has answered this node, or has not for too long.
func (c *core) probed(name banyan.Atom, instance uint64, answered bool, now time.Time) []Event {
	if c.names[name] == nil {
		return nil
	}
	return c.change(name, now, func(l *lives) {
		if x := l.by[instance]; x != nil {
			x.timedOut = x.alive && !answered
		}
	})
}

// left: an instance has said goodbye.
func (c *core) left(name banyan.Atom, instance uint64, now time.Time) []Event {
	if c.names[name] == nil {
		return nil
	}
	return c.change(name, now, func(l *lives) {
		if x := l.by[instance]; x != nil {
			x.state = Left
		}
	})
}

// link: there is a link to a node of that creation now, through another one perhaps, or it was lost or could not be made.
func (c *core) link(name banyan.Atom, up bool, creation uint32, via banyan.Atom, now time.Time) []Event {
	if delete(c.links, name); up {
		c.links[name] = creation
	}
	if c.names[name] == nil {
		return nil
	}
	return c.change(name, now, func(l *lives) {
		if !up && l.linked && l.via != "" { // perhaps for a straight one; if not, hear will tell
			l.cut = true
		}
		l.linked, l.lost, l.via, l.quiet = up, !up, via, l.quiet && !up
		for _, x := range l.by {
			x.timedOut = x.timedOut && !(up && x.creation == creation)
			if up && x.unproved && x.creation == creation {
				x.unproved = false
				l.over = max(l.over, x.over)
			}
		}
	})
}

// unproved are the nodes that are heard and are no members yet, for want of a link. tried: those too to whom one could not be made.
func (c *core) unproved(tried bool) (names []banyan.Atom) {
	for name, l := range c.names {
		if x := l.first(true); x != nil && x.unproved && x.alive && !l.ended(x) && (tried || !l.lost) {
			names = append(names, name)
		}
	}
	return names
}

// hear: how a member is heard, see silenceDetector.
func (c *core) hear(name banyan.Atom, quiet, cut bool, via banyan.Atom, now time.Time) []Event {
	l := c.names[name]
	if l == nil || (l.quiet == quiet && l.cut == cut && l.via == via) {
		return nil
	}
	return c.change(name, now, func(l *lives) { l.quiet, l.cut, l.via = quiet, cut, via })
}

// down: an instance is gone for good, and with it all before it.
func (c *core) down(name banyan.Atom, inc Incarnation, now time.Time) []Event {
	if c.names[name] == nil {
		return nil
	}
	return c.change(name, now, func(l *lives) { l.over = max(l.over, inc) })
}

// report takes a load report; false if it is not new.
func (c *core) report(name banyan.Atom, instance uint64, seq uint32, load Load) bool {
	l := c.names[name]
	if l == nil {
		return false
	}
	x := l.by[instance]
	if x == nil || seq <= x.seq {
		return false
	}
	x.load = load
	x.seq = seq
	return true
}

// expire forgets who is over, and who was silent, for longer than keep.
func (c *core) expire(keep time.Duration, now time.Time) (events []Event) {
	for _, name := range slices.Sorted(maps.Keys(c.names)) {
		l := c.names[name]
		m, ok := l.known()
		if name == c.self || (ok && !m.State.Over() && m.Reach != Unreachable) || now.Sub(l.changed) < keep {
			continue
		}
		events = append(events, c.change(name, now, func(l *lives) { clear(l.by) })...)
	}
	return events
}

// members are all, sorted by name.
func (c *core) members() []Member {
	list := make([]Member, 0, len(c.names))
	for _, l := range c.names {
		if m, ok := l.member(); ok {
			list = append(list, m)
		}
	}
	coldsort.Sort(list, byName)
	return list
}

func (c *core) member(name banyan.Atom) (Member, bool) {
	if l := c.names[name]; l != nil {
		return l.member()
	}
	return Member{}, false
}

// ended reports whether a life is over.
func (l *lives) ended(x *life) bool { return x.state.Over() || x.inc <= l.over }

// before reports whether x is the member rather than y.
func (l *lives) before(x, y *life) bool {
	if a, b := l.ended(x), l.ended(y); a != b {
		return b
	} else if a {
		return x.inc > y.inc || (x.inc == y.inc && x.instance > y.instance)
	}
	if x.alive != y.alive {
		return x.alive
	}
	if a, b := x.state > Joining, y.state > Joining; a != b {
		return a
	}
	if !x.alive {
		x, y = y, x
	}
	return x.inc < y.inc || (x.inc == y.inc && x.instance < y.instance)
}

// first is the life that is the member; with all, or would be if all had proved who they are.
func (l *lives) first(all bool) (best *life) {
	for _, x := range l.by {
		if (all || !x.unproved) && (best == nil || l.before(x, best)) {
			best = x
		}
	}
	return best
}

// evict makes room by forgetting the oldest that is over, or else the oldest that is silent; false if all are heard.
func (l *lives) evict() bool {
	var old *life
	for _, x := range l.by {
		switch {
		case x.alive && !l.ended(x):
		case old == nil, l.ended(x) && !l.ended(old), l.ended(x) == l.ended(old) && x.inc < old.inc:
			old = x
		}
	}
	if old != nil {
		delete(l.by, old.instance)
	}
	return old != nil
}

func (l *lives) member() (Member, bool) { return l.view(l.first(false)) }

// known is member, or who may become it by a link.
func (l *lives) known() (Member, bool) { return l.view(l.first(true)) }

func (l *lives) view(x *life) (Member, bool) {
	if x == nil {
		return Member{}, false
	}
	m := Member{Name: x.name, Incarnation: x.inc, Instance: x.instance, Creation: x.creation, State: x.state, Addr: x.addr, Zone: x.zone,
		Roles: x.roles, Weight: x.weight, Version: x.version, Capacity: int(x.capacity), Load: x.load}
	if !x.state.Over() && x.inc <= l.over {
		m.State = Down
	}
	switch {
	case x.state == Left:
		m.Reach = Departed
	case !x.alive, x.timedOut:
		m.Reach = Unreachable
	case l.linked && !l.quiet:
		if l.via != "" {
			m.Reach, m.Via = Indirect, l.via
		}
	case l.cut:
		m.Reach = Indirect
	case l.quiet, l.lost:
		m.Reach = Suspect
	}
	return m, true
}

func (c *core) known(name banyan.Atom) (Member, bool) {
	if l := c.names[name]; l != nil {
		return l.known()
	}
	return Member{}, false
}

// rival is what another instance of a node's own name means for it.
type rival struct {
	life
	beatsUs bool // if it lives, it is the node of that name
}

// rivals are the other instances of a name that are not known to be over. replaced: one says that we are.
func (c *core) rivals(me record) (list []rival, replaced bool) {
	l := c.names[me.name]
	if l == nil {
		return nil, false
	}
	own := &life{record: me, alive: true}
	for _, x := range l.by {
		if x.instance == me.instance {
			continue
		}
		if x.over >= me.inc {
			replaced = true
		}
		if l.ended(x) || x.inc <= me.over {
			continue
		}
		living := *x
		living.alive = true
		list = append(list, rival{*x, l.before(&living, own)})
	}
	coldsort.Sort(list, func(a, b rival) int {
		return cmp.Or(cmp.Compare(a.inc, b.inc), cmp.Compare(a.instance, b.instance))
	})
	return list, replaced
}

// overUpTo is the highest incarnation up to which all others of a node's name are over, if these rivals are all that live.
func (c *core) overUpTo(me record, living []rival) (inc Incarnation) {
	l := c.names[me.name]
	if l == nil {
		return 0
	}
	inc = l.over
	for _, x := range l.by {
		if x.instance != me.instance && !slices.ContainsFunc(living, func(r rival) bool { return r.instance == x.instance }) {
			inc = max(inc, x.inc)
		}
	}
	for _, r := range living {
		inc = min(inc, r.inc-1)
	}
	return max(inc, l.over)
}
