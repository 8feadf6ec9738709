// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/placement"
	"github.com/banyan-go/banyan/db/internal/state"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/logqueue"
)

const (
	// placeEvery is how often a leader looks whether its group is where it should be.
	placeEvery = 2 // ticks
	// stepsAtOnce is how many groups that are led here and have voters enough may begin to change their members at the same time: each change takes a few entries and
	// perhaps a snapshot, which those wait behind who use the group.
	stepsAtOnce = 2
	// stayFor is how long a leader leads before it hands over to the one that is preferred.
	stayFor = 5 * time.Second
	// handOverAgain is how long a leader waits that has handed over in vain, the first time.
	handOverAgain = 2 * time.Second
	// almost is how many entries a replica may be behind that is promoted: it has them within a moment.
	almost = 100
	// stepTime is how long a step is waited for; it is worked out anew afterwards.
	stepTime = 10 * time.Second
	// longStepTime replaces it for work that takes many round trips. It exceeds the longest hold.
	longStepTime = 2 * time.Minute
)

const (
	// restEvery is how often tend looks while both hosts are idle.
	restEvery = time.Second
	// After settledRests of those in a row, only one in sparseRests places the groups. Whatever could change their places
	// wakes a host, except for the passing of minutes.
	settledRests = 15
	sparseRests  = 5
)

func (m *member) wakeTend() {
	select {
	case m.awake <- struct{}{}:
	default:
	}
}

// tend is the goroutine that keeps an eye on everything: once a tick while a host is awake.
func (m *member) tend(ctx context.Context) {
	k, b := newKeeper(m), &cleanup{m: m, seen: map[uint64]time.Time{}}
	var nextUpgrade time.Time
	t := m.db.doze.NewTimer(tick)
	defer t.Stop()
	leads, lost := map[uint64]*leadership{}, strays{}
	var awake <-chan struct{} // nil unless it rests
	stalled, began := false, time.Now()
	rests := 0 // in a row
	for n := 0; ; n++ {
		select {
		case <-t.C:
			rests++
		case <-awake:
			rests = 0
		case <-ctx.Done():
			return
		}
		r := m.roster()
		m.look(r.rows)
		m.watchOutage()
		m.resumeIfUndrained()
		m.publishProfile(r)
		was := stalled
		if stalled = m.db.host().Stalled(); stalled && !was {
			logqueue.Of(m.node).Error("db: disk write stalled, other nodes take over until it completes", "folder", m.db.dir)
			m.db.doubtDisk()
		}
		if awake == nil || m.phase() != serving {
			rests = 0
		}
		if awake == nil && n%placeEvery == 0 || awake != nil && (rests < settledRests || rests%sparseRests == 0) {
			homes := m.place(r, leads, lost)
			k.look(r.rows, homes)
			b.look(r.rows)
			if r.modern && time.Since(began) > selfCheckAfter {
				_ = m.caughtUp() // it remembers a success, so readiness does not depend on when the first probe comes
			}
			if now := time.Now(); !now.Before(nextUpgrade) {
				nextUpgrade = now.Add(upgradeEvery)
				m.upgrade(r.rows)
			}
			m.dropViews(viewIdle)
			m.transfers.drop(0, transferIdle)
		}
		every := tick
		if awake = nil; m.db.host().Idle() && m.db.ram.host().Idle() && len(r.rows) > 0 {
			awake, every = m.awake, restEvery
		}
		t.Reset(m.db.doze.Align(every))
	}
}

// selfCheckAfter is when a node that has started knows the others well enough to judge its own replicas.
const selfCheckAfter = 2 * time.Second

// leadership is of a group that is led here.
type leadership struct {
	since, looked time.Time
	use           placement.Use
	tries         int       // to hand over
	next          time.Time // no further one before it
}

// mayHandOver reports whether the group may be handed over now. While it is, it takes no proposals; and if the other replica does not take over, since its
// disk hangs, say, that lasts as long as an election. So each further try waits twice as long.
func (l *leadership) mayHandOver(now time.Time) bool {
	if now.Before(l.next) {
		return false
	}
	l.next = now.Add(handOverAgain << min(l.tries, 6))
	l.tries++
	return true
}

// place takes the next step of each group that is led here. It gives back the rows of groups, as it has read them.
func (m *member) place(r *roster, known map[uint64]*leadership, lost strays) map[uint64]homeRow {
	replicas := m.db.replicasHere()
	lost.look(m, replicas)
	leads := slices.DeleteFunc(replicas, func(st host.Status) bool { return !st.Leading })
	homes := m.homes() // after leads: whatever those have as members was written down here before
	for g := range known {
		if !slices.ContainsFunc(leads, func(st host.Status) bool { return st.Group == g }) {
			delete(known, g)
		}
	}
	steps := stepsAtOnce
	if m.pressure.High() {
		steps = 1
	}
	for _, st := range leads {
		l := known[st.Group]
		if l == nil {
			l = &leadership{since: time.Now()}
			known[st.Group] = l
		}
		uses := m.usesOf(st.Group)
		missed := min(time.Since(l.looked), sparseRests*restEvery) / (placeEvery * tick)
		for range max(missed, 1) { // as if tend had not rested
			l.use.Look(m.number, uses)
			uses = nil
		}
		l.looked = time.Now()
		if r.gatherer.number != 0 && r.homes[st.Group] != 0 { // its users are about to follow
			l.use = placement.Use{}
		}
		if m.placeGroup(st, homes[st.Group], r, l, steps > 0) {
			steps--
		}
		if st.Group == txn.MetaGroup {
			m.judge(r.rows)
			m.sayHowMany(r.rows)
			m.grow(r)
		}
	}
	return homes
}

// once runs f for a group in a goroutine, if none runs for it yet.
func (m *member) once(group uint64, f func(ctx context.Context)) { m.onceWithin(group, stepTime, f) }

// onceWithin is once with another timeout.
func (m *member) onceWithin(group uint64, timeout time.Duration, f func(ctx context.Context)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.moving[group] {
		return
	}
	m.moving[group] = true // for ever, if the database is being closed
	m.run(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		f(ctx)
		m.mu.Lock()
		delete(m.moving, group)
		m.mu.Unlock()
	})
}

// placeGroup takes the next step of a group that is led here. It reports whether that is a change of its members that could have waited, which it begins only if it may.
func (m *member) placeGroup(st host.Status, home homeRow, r *roster, l *leadership, may bool) bool {
	if st.Conf.Joint() {
		return false
	}
	group, settled := st.Group, time.Since(l.since) >= stayFor
	e, ram := m.db.engineOf(group), txn.ClassOf(group).InRAM()
	g := groupOf(st, m.watch.absent(group))
	g.Rule = r.rule(group)
	if ram {
		if home.Epoch != epochOf(st.Replica) {
			return false
		}
		for i, r := range g.Replicas {
			if !slices.Contains(home.Stores, r.Store) { // it was given up
				g.Replicas[i].Lost, g.Replicas[i].Heard, g.Replicas[i].Ready = true, false, false
			}
		}
	}
	handOver := func(to uint64) {
		if l.mayHandOver(time.Now()) {
			e.host().Do(func(c *host.Core) { _ = c.Transfer(group, to) }) // it does not lead any more: as well
		}
	}
	nodes := m.places(r, group)
	step := placement.Next(g, nodes)
	if step.None() {
		sending := slices.ContainsFunc(st.Progress, func(p host.Progress) bool { return p.Snapshot }) // it would begin again
		if to := preferred(g, nodes, &l.use); to != 0 && (settled && !sending || m.phase() != serving) {
			handOver(to)
		} else if ram && st.Applied.Index == st.Last.Index && len(home.Stores) > len(st.Conf.Members) && settled {
			m.once(group, func(ctx context.Context) { // all of its log is applied, so no replica is on its way that is no member
				_ = m.db.keepStores(ctx, group, home.Epoch, func([]uint64) (s []uint64) { // tried again
					for _, mem := range st.Conf.Members {
						s = append(s, mem.Store)
					}
					return s
				})
			})
		}
		return false
	}
	if step.Transfer != 0 {
		handOver(step.Transfer)
		return false
	}
	short := few(g) || step.Add.ID == 0 && len(step.Remove) == 0
	if !may && !short {
		return false
	}
	ch := host.Change{Promote: step.Promote, Demote: step.Demote, Remove: step.Remove}
	if step.Add.ID != 0 {
		ch.Learners = []state.Member{{Node: step.Add.ID, Store: step.Add.Store}}
	}
	m.once(group, func(ctx context.Context) {
		var err error
		if ram && step.Add.ID != 0 {
			err = m.register(ctx, group, home.Epoch, step.Add.Store)
		}
		if err == nil {
			err = e.host().Change(ctx, group, ch)
		}
		log := logqueue.Of(m.node).With("group", group, "new", step.Add.ID, "promote", step.Promote, "demote", step.Demote, "remove", step.Remove)
		switch {
		case err == nil:
			log.Debug("db: replicas of a group changed")
		case errors.Is(err, host.ErrStopped), errors.Is(err, host.ErrNotLeader), errors.Is(err, host.ErrUnknown), errors.Is(err, host.ErrBusy), errors.Is(err, errUnmade), errors.Is(err, ErrClosed):
			// who leads from now on works it out again
		default:
			log.Warn("db: changing the replicas of a group failed", "error", err)
		}
	})
	return !short
}

// few reports whether a group has fewer voters that are heard than three, or than it shall have: whatever gives it more comes before all else.
func few(g placement.Group) bool {
	n := 0
	for _, r := range g.Replicas {
		if r.Voter && r.Heard {
			n++
		}
	}
	return n < min(3, g.Rule.Copies)
}

// groupOf is a group as placement sees it. absent are the replicas that are known to be lost.
func groupOf(st host.Status, absent map[uint64]bool) placement.Group {
	g := placement.Group{ID: st.Group, Leader: st.Replica}
	for _, mem := range st.Conf.Members {
		r := placement.Replica{ID: mem.Replica, Node: mem.Node, Store: mem.Store, Voter: st.Conf.Voter(mem.Replica), Lost: absent[mem.Replica]}
		for _, p := range st.Progress {
			if p.Replica == mem.Replica && !r.Lost {
				r.Heard = p.Silent < silentTicks
				r.Ready = r.Heard && p.Match > 0 && p.Match+almost >= st.Commit
			}
		}
		g.Replicas = append(g.Replicas, r)
	}
	return g
}

// preferred is the replica that should lead in place of the one that does, 0 if there is none that could. The meta group stays where it is,
// unless that node is stopping. Nor is a group given to a node that is leaving or stopping, though it may still vote there.
func preferred(g placement.Group, nodes []placement.Node, use *placement.Use) uint64 {
	var voters, homes []uint64
	for _, r := range g.Replicas {
		leaves := func(n placement.Node) bool { return n.ID == r.Node && (n.State >= placement.Leaving || n.Ends) }
		if r.Voter && r.Heard && !slices.ContainsFunc(nodes, leaves) {
			if voters = append(voters, r.Node); g.ID == txn.MetaGroup && r.ID == g.Leader {
				return 0
			}
		}
	}
	if slices.ContainsFunc(nodes, func(n placement.Node) bool { return n.Home }) {
		homes = placement.Of(g.ID, g.Rule, nodes, 0, voters).Voters
	}
	want := use.Preferred(g.ID, voters, homes...)
	for _, r := range g.Replicas {
		if r.Node == want && r.Voter && r.Ready && r.ID != g.Leader {
			return r.ID
		}
	}
	return 0
}

// judge declares nodes dead that have been silent for long, and takes that back. Only the leader of the meta group does.
func (m *member) judge(rows []nodeRow) {
	for _, r := range rows {
		missing := m.health.missing(r.number)
		to := r.state
		switch {
		case r.state == placement.Up && r.number != m.number && missing >= m.options.ReplaceAfter:
			to = placement.Dead
		case r.state == placement.Dead && (r.number == m.number || m.health.silence(r.number) < silentTicks):
			to = placement.Up
		default:
			continue
		}
		m.once(0, func(ctx context.Context) { // one at a time
			err := m.db.update(ctx, func(tx *Tx) error {
				if now, err := nodeOf(tx, r.number); err != nil || now.state != r.state {
					return err // somebody knows better
				}
				return setState(tx, r.number, to)
			})
			if err == nil {
				logqueue.Of(m.node).Warn("db: a node is "+to.String(), "peer", r.name, "missing", missing)
			} // after an error it is judged again
		})
	}
}

// sayHowMany tells operators what two nodes are worth.
func (m *member) sayHowMany(rows []nodeRow) {
	n := 0
	for _, r := range rows {
		if r.state == placement.Up || r.state == placement.Dead {
			n++
		}
	}
	text := ""
	if n == 2 && (len(rows) > 2 || expected(m.options) <= 2) { // otherwise a third founder is about to join
		text = "db: two nodes run as one voter and one learner; add a third node for fault tolerance"
	}
	m.mu.Lock()
	news := text != m.said
	m.said = text
	m.mu.Unlock()
	if news && text != "" {
		logqueue.Of(m.node).Warn(text)
	}
}

// handOver gives away what is led here, and waits a moment for it.
func (m *member) handOver() {
	select {
	case <-m.node.Done(): // nobody would hear it
		return
	default:
	}
	deadline := time.Now().Add(500 * time.Millisecond)
	for time.Now().Before(deadline) {
		moves := 0
		for _, g := range m.watch.leads() {
			st, ok := m.db.engineOf(g).host().Status(g)
			if !ok || !st.Leading {
				continue
			}
			for _, r := range groupOf(st, nil).Replicas {
				if r.Voter && r.Ready && r.ID != st.Replica {
					moves++
					m.db.engineOf(g).host().Do(func(c *host.Core) { _ = c.Transfer(g, r.ID) }) // what stays here is elected elsewhere soon
					break
				}
			}
		}
		if moves == 0 {
			return
		}
		t := time.NewTimer(tick / 2)
		select {
		case <-t.C:
		case <-m.db.host().Done():
			t.Stop()
			return
		}
	}
}
