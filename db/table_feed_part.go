// SPDX-License-Identifier: Apache-2.0

package db

// A partReader reads the journal of one replica, its source: the one on this node if there is one, and otherwise the
// leader's. It keeps that source for as long as it works, so a change of the leader costs nothing.
//
// It sets no timer while the table is idle, so each way of missing a change has an event that wakes it:
//
//   - The source applies a write, a lock or a split, or is replaced or removed: the journal prompts.
//   - The source loses its leader or its disk: the journal is doubted, which prompts.
//   - A prompt is lost: it is repeated for as long as the connection lasts.
//   - A prompt finds no rpcServer: the next one prompts all readers when it starts.
//   - The connection closes, or the source's database does: a monitor fires.
//   - The source's node is paused or cut off: the failure detector reports it as silent.

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
)

const (
	// journalPause is the shortest time between two reads of one journal.
	journalPause = 20 * time.Millisecond
	// maxBackoffSteps is how often the pause after a failure doubles.
	maxBackoffSteps = 6
	// sourceGrace is how long a source must fail before another is tried, which costs a scan.
	sourceGrace = 500 * time.Millisecond
	// preparedPoll is the time between two reads while a transaction is prepared.
	preparedPoll = time.Second
	// tokenPoll is the time between two reads from 116a1a9d, whose prompts may be lost.
	tokenPoll = 2 * time.Second
)

func journalBackoff(failures int) time.Duration {
	return journalPause << min(failures, maxBackoffSteps)
}

type partReader struct {
	feed    *feed
	id      partID
	prompts chan struct{}

	level     uint8    // the groups that split off up to this level have their own readers
	source    uint64   // the node of the last successful read; 0 is this one
	at        position // zero before that read
	polled    bool     // see reading
	unsettled bool
}

// reading is the result of a read.
type reading struct {
	journalPage
	level  uint8
	source uint64
	leader uint64          // after an error: the node that the source takes for the leader, or 0
	closed <-chan struct{} // by the monitor of the source; nil for this node
	polled bool            // the source runs 116a1a9d
}

func (r *partReader) setUnsettled(on bool) {
	switch {
	case on && !r.unsettled:
		r.feed.addUnsettled(+1)
	case !on && r.unsettled:
		r.feed.addUnsettled(-1)
	}
	r.unsettled = on
}

func (r *partReader) run(ctx context.Context) {
	d := r.feed.db
	defer r.release()
	var failingSince time.Time // valid if failures > 0
	for failures := 0; ; {
		if failures == 0 {
			failingSince = time.Now()
		}
		got, err := r.read(ctx, time.Since(failingSince) >= sourceGrace)
		if err != nil {
			r.setUnsettled(true)
			if d.rest(ctx, journalBackoff(failures)) != nil {
				return
			}
			failures++
			continue
		}
		failures = 0
		movedOut := !r.feed.hasRowsIn(r.id.Group, r.level) // by a split
		r.accept(ctx, got)
		// A page is read before its level. So only a later page proves that nothing is left from before the split.
		if got.Waiting && movedOut {
			return
		}
		if d.rest(ctx, journalPause) != nil {
			return
		}
		if got.Waiting && r.feed.hasRowsIn(r.id.Group, r.level) && r.await(ctx, got) != nil {
			return
		}
	}
}

// read reads from the source. It looks for another one if there is none yet, or if that fails and mayLeave is set.
func (r *partReader) read(ctx context.Context, mayLeave bool) (got reading, err error) {
	select {
	case <-r.prompts: // this read answers it
	default:
	}
	// A source that hangs is probably about to be left, which a scan should wait for.
	hangs := time.AfterFunc(sourceGrace/2, func() { r.feed.addUnsettled(+1) })
	defer func() {
		if !hangs.Stop() {
			r.setUnsettled(true)
			r.feed.addUnsettled(-1)
		}
	}()
	s, clustered := r.feed.db.shards[r.id.Group].(*spread)
	got, err = r.readFrom(ctx, r.source)
	if err == nil || !clustered || r.at != (position{}) && !mayLeave {
		return got, err
	}
	r.setUnsettled(true)
	if r.source != 0 {
		got, err = r.readFrom(ctx, 0)
		if err == nil {
			return got, nil
		}
	}
	err = s.route(ctx, func(context.Context) error { return errNobody }, func(ctx context.Context, node uint64) error {
		got, err = r.readFrom(ctx, node)
		if err != nil {
			s.learn(got.leader)
		}
		return err
	})
	return got, err
}

func (r *partReader) readFrom(ctx context.Context, node uint64) (got reading, err error) {
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	d := r.feed.db
	if node == 0 {
		got.journalPage, got.level, err = d.readJournal(ctx, r.id, r.at, "", func() { d.feeds.prompt(r.id) })
		return got, err
	}
	got.source = node
	got.closed, err = d.feeds.sources.monitor(d.member, d.member.peers.name(node)) // first, so that nothing falls between
	if err != nil {
		return got, err
	}
	q := journalCall{Cluster: d.member.cluster, ID: r.id, Pages: true, From: r.at, Token: r.at.Journal}
	a, err := callPeer(ctx, d.member, node, q)
	if err != nil {
		return got, err
	}
	if err := a.err(); err != nil {
		got.leader = a.Lead
		return got, err
	}
	got.level = uint8(a.Version)
	if len(a.Key) == 0 {
		got.polled = true
		got.journalPage = journalPage{Next: position{Journal: a.At}, Complete: a.At == q.Token, Waiting: true}
		return got, nil
	}
	return got, etf.Unmarshal(a.Key, &got.journalPage)
}

// accept publishes a reading, and starts readers for the groups that have split off.
func (r *partReader) accept(ctx context.Context, got reading) {
	f := r.feed
	if got.source != r.source {
		r.release()
	}
	r.source, r.at, r.polled = got.source, got.Next, got.polled
	f.db.layout.learn(r.id.Group, got.level)
	for r.level < min(got.level, txn.MaxLevel) {
		r.level++
		child := txn.SplitOffAt(r.id.Group, r.level)
		if !f.hasRowsIn(child, r.level) {
			continue
		}
		next := &partReader{id: partID{child, r.id.Table}, level: r.level, source: r.source, polled: r.polled}
		if !got.polled {
			next.at = position{Journal: r.at.Journal} // see journals.split
		}
		f.startReader(ctx, next)
	}
	f.publish(got.journalPage)
	r.setUnsettled(false)
}

// hasRowsIn reports whether a group of the table's class can have rows of it.
func (f *feed) hasRowsIn(group uint64, level uint8) bool {
	if f.table.part != "" {
		return true
	}
	slot := txn.TableSlot(f.table.class, f.table.id)
	from, to := txn.SlotsAt(group, level)
	return from <= slot && slot <= to
}

// await waits for a reason to read again.
func (r *partReader) await(ctx context.Context, got reading) error {
	d := r.feed.db
	var poll <-chan time.Time
	if got.Prepared || got.polled {
		interval := tokenPoll
		if got.Prepared {
			interval = preparedPoll
		}
		t := d.doze.NewTimer(interval)
		defer t.Stop()
		poll = t.C
	}
	heard := ctx
	if r.source != 0 {
		var cancel context.CancelFunc
		heard, cancel = d.member.health.during(ctx, r.source)
		defer cancel()
	}
	select {
	case <-r.prompts:
	case <-poll:
	case <-got.closed:
	case <-heard.Done():
	case <-d.closed:
		return ErrClosed
	}
	return ctx.Err()
}

// release lets the source drop its journal.
func (r *partReader) release() {
	d := r.feed.db
	if r.source == 0 {
		d.engineOf(r.id.Group).copies.journals.release(r.id, "")
	} else if !r.polled {
		d.member.castPeer(d.member.peers.name(r.source), releaseCast{r.id, d.member.node.Name()})
	}
}

// sourceMonitors has a process for each node that a journal was read from, which monitors that node's rpcServer.
type sourceMonitors struct {
	mu    sync.Mutex
	nodes map[banyan.Atom]*sourceMonitor
}

type sourceMonitor struct{ started, fired chan struct{} }

// monitor returns a channel that is closed when a node's rpcServer exits, or the connection to it closes.
func (all *sourceMonitors) monitor(m *member, node banyan.Atom) (<-chan struct{}, error) {
	all.mu.Lock()
	s := all.nodes[node]
	if s == nil {
		s = &sourceMonitor{make(chan struct{}), make(chan struct{})}
		if err := all.start(m, node, s); err != nil {
			all.mu.Unlock()
			return nil, err
		}
	}
	all.mu.Unlock()
	select {
	case <-s.started:
	case <-s.fired:
	}
	return s.fired, nil
}

// start is called with mu held.
func (all *sourceMonitors) start(m *member, node banyan.Atom, s *sourceMonitor) error {
	if !slices.Contains(m.node.Nodes(), node) { // a monitor would dial it
		return fmt.Errorf("node %s is unreachable: %w", node, banyan.ErrNotDelivered)
	}
	_, err := banyan.Go(m.node, func(self *banyan.Self) error {
		defer func() {
			all.mu.Lock()
			defer all.mu.Unlock()
			delete(all.nodes, node)
			close(s.fired)
		}()
		self.MonitorName(rpcName, node)
		close(s.started)
		_, _ = banyan.ReceiveOf[banyan.Down](m.ctx, self) // after an error too, the readers read again
		return nil
	})
	if err != nil {
		return err
	}
	if all.nodes == nil {
		all.nodes = map[banyan.Atom]*sourceMonitor{}
	}
	all.nodes[node] = s
	return nil
}
