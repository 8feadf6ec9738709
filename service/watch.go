// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"sync"

	"github.com/banyan-go/banyan/sysmon"
)

// watchDatabase adds the alarms that need only the cluster and the database.
func (s *Service) watchDatabase(m *sysmon.Monitor) {
	s.watchDisk(m)
	s.watchDiskSpace(m)
	s.watchDiskSpeed(m)
	s.watchServer(m)
	s.watchReplicas(m)
	s.watchConflicts(m)
	s.watchGossip(m)
}

// watchProcesses adds the alarms that need the placed processes.
func (s *Service) watchProcesses(m *sysmon.Monitor) {
	s.watchShards(m)
	s.watchOutbox(m)
	s.watchUnique(m)
	s.watchCommits(m)
	s.watchResponses(m)
	s.watchClock(m)
}

// keepWatch runs the checks that poll, until ctx is done.
func (s *Service) keepWatch(ctx context.Context, m *sysmon.Monitor) {
	var checks sync.WaitGroup
	checks.Go(func() { s.drainWhileDiskFails(ctx) })
	checks.Go(func() { watchParkedRuns(ctx, m, parkedPollInterval) })
	checks.Wait()
}
