// SPDX-License-Identifier: Apache-2.0

package db

// A database without a quorum says which nodes it needs:
//
//  1. The goroutine that tends checks, from memory, whether a group seems to be stuck.
//  2. While that lasts, the node asks all others for their view of the voters, once a second. Package quorum decides.
//  3. The result is logged when it changes, and added to errors. "banyan db status" gets a fresh one.
//
// Nothing that is committed depends on the result. It only chooses the error of a node whose own disk has failed.

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/quorum"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/logqueue"
)

func init() {
	banyan.RegisterCall[votersCall]("banyan_db_voters")
	banyan.RegisterType[votersAnswer]("#{}")
	banyan.RegisterType[quorum.Replica]("#{}")
}

const (
	// outageWork is the number under which one diagnosis runs at a time; see member.once.
	outageWork = ^uint64(0) - 16
	// suspectFor lets an ordinary election pass without a diagnosis.
	suspectFor    = 500 * time.Millisecond
	diagnoseEvery = time.Second
	votersTimeout = 500 * time.Millisecond
	// manyMisses is how many guesses of a leader in a row make a group suspect that has no replica here.
	manyMisses = 8
)

// outageWatch is the state of these steps.
type outageWatch struct {
	latest  atomic.Pointer[quorum.Outage] // nil unless the last diagnosis has found an outage
	seeking atomic.Pointer[error]         // why Start has found no database yet, or nil

	// These belong to the goroutine that tends.
	next   time.Time // of the next diagnosis; zero while nothing is suspect
	misses int       // of all groups without a replica here, at the last diagnosis

	// These belong to the diagnosis that is running.
	logged    string
	candidate string // the result before the latest one
}

// watchOutage starts a diagnosis if one is due.
func (m *member) watchOutage() {
	w := &m.outage
	suspect, misses := m.suspect()
	switch now := time.Now(); {
	case !suspect && (misses == 0 || misses == w.misses) && w.latest.Load() == nil:
		w.next = time.Time{}
	case w.next.IsZero():
		w.next = now.Add(suspectFor)
	case !now.Before(w.next):
		w.next, w.misses = now.Add(diagnoseEvery), misses
		m.once(outageWork, func(ctx context.Context) { m.publish(m.diagnose(ctx)) })
	}
}

// suspect reports whether a replica on the disk lacks a leader or a majority. It also counts the vain searches for the
// leaders of other groups.
func (m *member) suspect() (suspect bool, misses int) {
	suspect = m.db.Err() != nil
	for _, s := range m.spreads {
		if txn.ClassOf(s.group).InRAM() {
			continue // it begins anew without a quorum
		}
		if g, ok := m.watch.of(s.group); ok {
			suspect = suspect || g.leader == 0 || !s.majority()
			continue
		}
		s.mu.Lock()
		if s.misses > manyMisses {
			misses += s.misses
		}
		s.mu.Unlock()
	}
	return suspect, misses
}

// publish logs an outage once two diagnoses agree on it, since the nodes of a cluster never start at the same moment.
func (m *member) publish(o quorum.Outage) {
	w, text := &m.outage, o.String()
	if m.ctx.Err() != nil { // the calls were canceled
		return
	}
	if text == "" {
		w.latest.Store(nil)
	} else {
		w.latest.Store(&o)
	}
	switch {
	case text == w.logged:
	case text == "":
		w.logged = text
		logqueue.Of(m.node).Info("db: quorum restored")
	case text == w.candidate && m.phase() == serving:
		w.logged = text
		logqueue.Of(m.node).Warn("db: waiting for a quorum of the database's nodes", "groups", len(o.Groups), "remedy", text)
	}
	w.candidate = text
}

// votersCall asks a node for its view of the groups on disk. Nodes answer it while they start, and with a failed disk.
type votersCall struct{}

type votersAnswer struct {
	Cluster, Number uint64 // zero if it has not joined a database
	Trouble         string
	Replicas        []quorum.Replica
}

// Call implements banyan.Query.
func (votersCall) Call(d *rpcServer, _ *banyan.Self) (votersAnswer, error) {
	if s := d.m.db.server; s != nil {
		return votersAnswer{}, s.unsupported("listing voters", "the server has none")
	}
	return d.m.voters(), nil
}

// voters does not block.
func (m *member) voters() (a votersAnswer) {
	a.Cluster, a.Number = m.db.log().Member()
	select {
	case <-m.ready:
	default:
		return a
	}
	if errors.Is(m.db.Err(), ErrClosed) {
		a.Trouble = quorum.Unreachable
	} else if list := m.trouble(); len(list) > 0 {
		a.Trouble = list[0].Why + ": free space on the disk, or repair it"
	}
	a.Replicas = m.watch.replicas()
	return a
}

// replicas returns the voters of the groups on disk, also after the disk has failed.
func (w *watch) replicas() (list []quorum.Replica) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for group, s := range w.groups {
		if txn.ClassOf(group).InRAM() {
			continue
		}
		r := quorum.Replica{Group: group, At: s.confAt, Refused: s.lost}
		if s.lost == lostWithDisk { // votersAnswer.Trouble covers it for as long as it is true
			r.Refused = ""
		}
		for _, mem := range s.conf.Members {
			if slices.Contains(s.conf.Raft.GetVoters(), mem.Replica) {
				r.Voters = append(r.Voters, mem.Node)
			}
			if slices.Contains(s.conf.Raft.GetVotersOutgoing(), mem.Replica) {
				r.Outgoing = append(r.Outgoing, mem.Node)
			}
		}
		list = append(list, r)
	}
	return list
}

// diagnose asks all nodes.
func (m *member) diagnose(ctx context.Context) quorum.Outage {
	ctx, cancel := context.WithTimeout(banyan.NoConnect(m.node.Context(ctx)), votersTimeout)
	defer cancel()
	numbers := m.peers.all()
	reports := make([]quorum.Report, len(numbers))
	_ = eachConcurrently(ctx, len(numbers), func(ctx context.Context, i int) error {
		reports[i] = m.askVoters(ctx, numbers[i])
		return nil
	})
	nodes := map[uint64]quorum.Report{}
	for i, number := range numbers {
		nodes[number] = reports[i]
	}
	if slices.ContainsFunc(reports, func(r quorum.Report) bool { return r.Problem == "" && len(r.Replicas) == 0 }) {
		return quorum.Diagnose(nodes, nil) // a node that has not listed its replicas may have those that nobody else has
	}
	return quorum.Diagnose(nodes, slices.DeleteFunc(m.knownGroups(), func(g uint64) bool {
		s, ok := m.db.shards[g].(*spread)
		return !ok || txn.ClassOf(g).InRAM() || !s.isMissed()
	}))
}

// isMissed reports whether this node keeps searching for the group's leader in vain.
func (s *spread) isMissed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.misses > manyMisses
}

func (m *member) askVoters(ctx context.Context, number uint64) quorum.Report {
	name := m.peers.name(number)
	var a votersAnswer
	var err error
	if number == m.number {
		a = m.voters()
	} else {
		a, err = banyan.Call(ctx, banyan.At[*rpcServer](rpcName, name), votersCall{}) // not callPeer: it may be silent
	}
	r := quorum.Report{Name: string(name)}
	switch {
	case errors.Is(err, banyan.ErrNotUnderstood), err != nil && m.hears(number): // an older build, or a busy node
	case err != nil:
		r.Problem = quorum.Unreachable
	case a.Cluster != m.cluster || a.Number != number:
		r.Problem = "running with an empty or different data directory: start it with its original one"
	default:
		r.Problem, r.Replicas = a.Trouble, a.Replicas
	}
	return r
}

// knownOutage is the latest diagnosis. Before the first one, it is what this node can tell alone.
func (m *member) knownOutage() quorum.Outage {
	if o := m.outage.latest.Load(); o != nil {
		return *o
	}
	nodes := map[uint64]quorum.Report{}
	for _, number := range m.peers.all() {
		r := quorum.Report{Name: string(m.peers.name(number))}
		if number == m.number {
			a := m.voters()
			r.Problem, r.Replicas = a.Trouble, a.Replicas
		} else if !m.hears(number) {
			r.Problem = quorum.Unreachable
		}
		nodes[number] = r
	}
	return quorum.Diagnose(nodes, nil)
}

// needsOwnDisk reports whether this node's disk has failed, and the other nodes cannot serve a group without it.
func (m *member) needsOwnDisk(group uint64) bool {
	if m.db.Err() == nil || txn.ClassOf(group).InRAM() {
		return false
	}
	if o := m.outage.latest.Load(); o != nil && slices.Contains(o.Groups, group) {
		return true
	}
	return slices.ContainsFunc(m.watch.replicas(), func(r quorum.Replica) bool {
		return r.Group == group && slices.Contains(r.Voters, m.number) &&
			spare(r.Voters, func(node uint64) bool { return node != m.number }) < 0
	})
}

// explainedError is an error with what the database is waiting for.
type explainedError struct {
	error
	why string
}

func (e explainedError) Error() string { return e.error.Error() + ": " + e.why }
func (e explainedError) Unwrap() error { return e.error }

// explain adds the nodes that are needed to an ErrNoQuorum.
func (d *database) explain(err error) error {
	if d.member == nil || !errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrUnknown) {
		return err
	}
	return d.member.explain(err)
}

// explain adds what the database is waiting for, if anything, to an error.
func (m *member) explain(err error) error {
	if errors.As(err, new(explainedError)) {
		return err
	}
	if why := m.waitsFor(); why != "" {
		return explainedError{err, why}
	}
	return err
}

// waitsFor says which nodes the database needs, or is empty.
func (m *member) waitsFor() string {
	select {
	case <-m.ready:
		return m.knownOutage().String()
	default:
	}
	if why := m.outage.seeking.Load(); why != nil {
		return (*why).Error()
	}
	return ""
}
