// SPDX-License-Identifier: Apache-2.0

package db

import (
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/liveness"
)

// Lease heartbeats are the only periodic messages of an idle database. While this node holds a lease, its Raft hosts
// trust the table of lives, and probe a node only when they wait for it. The nodes that vote on leases cannot rely on
// that table, which their own failure could freeze, so one whose lease messages are overdue is probed as well.

// overdueAfter is how long a voter on leases may be silent before it is probed: one and a half heartbeats.
const overdueAfter = 450 * time.Millisecond

// trust is what the hosts were last told.
type trust struct {
	mu     sync.Mutex
	page   *liveness.Page
	on     bool
	disk   *host.Host           // it is replaced after a disk failure
	called map[uint64]time.Time // when a node was last watched for the sake of a call

	// heardMu is never held during a call, because the readers of connections take it.
	heardMu sync.Mutex
	heard   map[uint64]time.Time // the last lease message of each node, by DB.doze
}

func (t *trust) heardLease(node uint64, now time.Time) {
	t.heardMu.Lock()
	defer t.heardMu.Unlock()
	if t.heard == nil {
		t.heard = map[uint64]time.Time{}
	}
	t.heard[node] = now
}

func (t *trust) lastHeard(node uint64) time.Time {
	t.heardMu.Lock()
	defer t.heardMu.Unlock()
	return t.heard[node]
}

// vouch passes on to the hosts what the leases say.
func (m *member) vouch(k *liveness.Keeper) {
	t := &m.trust
	t.mu.Lock()
	defer t.mu.Unlock()
	page, before, r := k.Page(), t.page, m.lastRoster.Load()
	if page == nil {
		return
	}
	on := r != nil && r.modern && k.Valid(k.Term())
	if page != before || on != t.on || t.disk != m.db.host() {
		t.page, t.on, t.disk = page, on, m.db.host()
		var alive func(node uint64) bool
		if on {
			alive = func(node uint64) bool { row, ok := page.Rows[node]; return ok && row.State == liveness.Up }
		}
		m.db.eachCore(func(c *host.Core) { c.Trust(alive) })
	}
	if !on {
		return
	}
	if before != nil && page != before {
		for node, row := range page.Rows {
			switch was := before.Rows[node]; {
			case node == m.number || was.Inc == row.Inc && was.State == row.State:
			case row.State == liveness.Down:
				m.db.peerDown(node)
			default:
				m.db.eachCore(func(c *host.Core) { c.Watch(node, 0) })
			}
		}
	}
	for _, node := range slices.Concat(page.Conf.Lists...) {
		late := m.db.doze.Since(t.lastHeard(node))
		if node != m.number && late > overdueAfter && m.health.silence(node) < silentTicks {
			m.db.eachCore(func(c *host.Core) { c.Watch(node, int(min(late, time.Second)/tick)) })
		}
	}
}

// expect has a node probed while a call to it may be waiting, so that the call fails soon if the node is silent.
func (m *member) expect(node uint64) {
	t := &m.trust
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); t.on && now.Sub(t.called[node]) > silentTicks*tick/2 {
		if t.called == nil {
			t.called = map[uint64]time.Time{}
		}
		t.called[node] = now
		m.db.host().Do(func(c *host.Core) { c.Watch(node, 0) })
	}
}

// eachCore has both hosts run f soon.
func (d *database) eachCore(f func(*host.Core)) {
	for _, e := range d.engines() {
		e.host().Do(f)
	}
}
