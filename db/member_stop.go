// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/supervisor"
)

// voteTime is how long a node that drains waits for others to vote in its place.
const voteTime = 15 * time.Second

// lifecycle ties a member to the drain and the stop of its node.
type lifecycle struct {
	started   atomic.Bool // Start has succeeded
	startedAt time.Time   // set before started
	detach    func()      // undoes attach; set before started
	retiring  slowOnce
	release   func() // removes the member from package stophook

	mu      sync.Mutex
	drained bool // a drain has set the phase to stopping
}

// report names the expected nodes and raises alarms, until stop is called. It begins before Start has a quorum, since
// that is when an operator needs to know who is missing.
func (m *member) report() (stop func()) {
	m.roster()
	nodelocal.Set[ops.DatabaseMembers](m.node, m.expectedNodes)
	stopAlarms := m.raiseAlarms()
	return func() {
		stopAlarms()
		nodelocal.Set[ops.DatabaseMembers](m.node, func() []banyan.Atom { return nil })
	}
}

// attach makes a member that has started take part in drains.
func (m *member) attach(stopReports func()) {
	stopDrains := clusterhook.OnDrain(m.node, m.drain)
	m.life.detach = func() {
		stopDrains()
		stopReports()
	}
	m.life.startedAt = time.Now()
	m.life.started.Store(true)
}

// drain hands over the votes. A failure does not fail the drain: Close waits once more if others need this node.
func (m *member) drain(ctx context.Context) error {
	if !m.db.users.enter() { // an earlier step of this drain has closed it
		return nil
	}
	defer m.db.users.leave()
	m.life.mu.Lock()
	m.life.drained = true
	internals{}.SetStopping(m.db.DB, true)
	m.life.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, voteTime)
	defer cancel()
	err := m.awaitVotes(ctx)
	if err != nil && !errors.Is(err, ErrClosed) && m.node.Draining(m.node.Name()) {
		logqueue.Of(m.node).Warn("votes were not handed over in time", "error", err)
	}
	return nil
}

// resumeIfUndrained lets a node vote again that was drained and is back in service.
func (m *member) resumeIfUndrained() {
	m.life.mu.Lock()
	defer m.life.mu.Unlock()
	if m.life.drained && !m.node.Draining(m.node.Name()) {
		m.life.drained = false
		internals{}.SetStopping(m.db.DB, false)
	}
}

// retire is the part of Close that needs the other nodes. Transactions still work afterwards.
func (m *member) retire() {
	m.life.retiring.Do(func() {
		m.life.detach()
		m.flushAudit()
		m.linger()
		m.farewell()
		m.db.endLease()
	})
}

// stopper implements stophook.Resource. Until Start has succeeded, it is Start that cleans up.
type stopper struct{ m *member }

func (s stopper) Owns(pid banyan.PID) bool {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	return slices.ContainsFunc(s.m.trees, func(tree supervisor.Ref) bool { return tree.PID() == pid })
}

func (s stopper) Started() (time.Time, bool) {
	if !s.m.life.started.Load() {
		return time.Time{}, false
	}
	return s.m.life.startedAt, true
}

func (s stopper) Retire() {
	if s.m.life.started.Load() {
		s.m.retire()
		s.m.handOver()
	}
}

func (s stopper) Close() error {
	if !s.m.life.started.Load() {
		return nil
	}
	return s.m.db.Close()
}
