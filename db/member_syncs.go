// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/db/internal/placement"
	"github.com/banyan-go/banyan/internal/latency"
)

func init() { banyan.RegisterCall[syncTimeCall]("banyan_db_sync_time") }

// recentSyncs is how many syncs of the Raft log make the typical time. One stall does not change it.
const recentSyncs = 9

// syncTimes are the durations of the latest syncs. It is safe for concurrent use.
type syncTimes struct {
	mu   sync.Mutex
	took [recentSyncs]time.Duration // the newest first
}

func (m *member) noteSync(began time.Time) {
	if recorder := latency.Of(m.node); recorder.Enabled() {
		recorder.Observe(latency.Labels{Operation: latency.Sync}, began)
	}
	s := &m.syncs
	s.mu.Lock()
	defer s.mu.Unlock()
	copy(s.took[1:], s.took[:])
	s.took[0] = time.Since(began)
}

func (s *syncTimes) read() (typical, last time.Duration) {
	s.mu.Lock()
	took := s.took
	s.mu.Unlock()
	last = took[0]
	slices.Sort(took[:])
	return took[recentSyncs/2], last
}

// SyncTime returns the median and the last of the recent syncs of the Raft log. Both are 0 on an external engine.
func (internals) SyncTime(d *DB) (typical, last time.Duration) {
	if d.member == nil || d.server != nil {
		return 0, 0
	}
	return d.member.syncs.read()
}

// ProbeSync causes a sync soon, so that SyncTime is current also while nothing is written.
func (internals) ProbeSync(d *DB) { d.host().Do((*host.Core).ProbeSync) }

// PeerSyncTimes returns the typical sync time of the other nodes that store replicas, and how many there are. Those
// that are stopping, or do not answer before ctx is done, are left out of times.
func (internals) PeerSyncTimes(ctx context.Context, d *DB) (times []time.Duration, peers int) {
	m := d.member
	r := m.roster()
	var calls sync.WaitGroup
	var mu sync.Mutex
	for _, n := range r.rows {
		profile := r.profiles[n.number]
		if n.number == m.number || n.state != placement.Up || profile.NoReplicas {
			continue
		}
		peers++
		if profile.Phase != serving {
			continue
		}
		calls.Go(func() {
			micros, err := callPeer(ctx, m, n.number, syncTimeCall{})
			if err != nil { // it is away, or an older build
				return
			}
			mu.Lock()
			defer mu.Unlock()
			times = append(times, time.Duration(micros)*time.Microsecond)
		})
	}
	calls.Wait()
	return times, peers
}

// syncTimeCall asks for a node's typical sync time in microseconds.
type syncTimeCall struct{}

// Call implements banyan.Query.
func (syncTimeCall) Call(d *rpcServer, _ *banyan.Self) (int64, error) {
	typical, _ := d.m.syncs.read()
	return typical.Microseconds(), nil
}
