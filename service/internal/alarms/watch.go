// SPDX-License-Identifier: Apache-2.0

package alarms

import (
	"context"
	"sync/atomic"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/diskspeed"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

var (
	dbHooks    = friend.Of[db.DB]()
	placeHooks = friend.Of[place.Placer]()
)

// Set has the alarms of one node. Call Start, WatchDatabase and WatchProcesses as the parts of the node start.
type Set struct {
	node    *banyan.Node
	monitor *sysmon.Monitor
	stats   *servicehook.Stats
	ready   func() bool // the service has started

	cluster *cluster.Cluster // from WatchDatabase on
	db      *db.DB           // likewise
	placer  *place.Placer    // from WatchProcesses on

	isolated atomic.Pointer[error] // see watchGossip
	disk     diskspeed.Judge       // only CheckDiskSpeed uses it
}

// Start adds the alarms that need only the node.
func (s *Set) Start(node *banyan.Node, m *sysmon.Monitor, stats *servicehook.Stats, ready func() bool) {
	s.node = node
	s.monitor = m
	s.stats = stats
	s.ready = ready
	s.watchCertificate()
}

// WatchDatabase adds the alarms that need only the cluster and the database.
func (s *Set) WatchDatabase(c *cluster.Cluster, d *db.DB) {
	s.cluster = c
	s.db = d
	s.measureDiskSpace()
	s.watchServer()
	s.watchGossip()
	s.watchRelays()
}

// WatchProcesses adds the alarms that need the placed processes.
func (s *Set) WatchProcesses(p *place.Placer) {
	s.placer = p
	s.watchShards()
	s.watchKinds()
	s.watchOutbox()
	s.watchUnique()
	s.watchCommits()
	s.watchResponses()
	s.watchClock()
}

// Poll runs the checks that read the database, until ctx is done.
func (s *Set) Poll(ctx context.Context) { WatchParkedRuns(ctx, s.monitor, parkedPollInterval) }

// Isolated returns why the node should get no requests although its database works, or nil.
func (s *Set) Isolated() error {
	if err := s.isolated.Load(); err != nil {
		return *err
	}
	return nil
}
