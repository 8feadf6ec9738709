// SPDX-License-Identifier: Apache-2.0

package metrics

import "github.com/banyan-go/banyan/internal/servicehook"

var (
	serverUp       = desc("db_server_up", "1 while the node holds its lease on the database server, otherwise 0.")
	commitFailures = desc("db_commit_failures_total",
		"Failed attempts to commit on the database server, by reason: conflict, refused or unavailable.", "reason")
)

// server exports the metrics of an external database, and reports whether the node has one. It does no I/O.
func (c *collector) server(out sink) bool {
	stats := servicehook.StatsOf(c.node)
	if stats == nil || stats.Server.Load() == nil {
		return false
	}
	s, up := stats.Server.Load(), 0.0
	if available := s.Available.Load(); available != nil && (*available)() {
		up = 1
	}
	out.gauge(serverUp, up)
	out.count(commits, s.Commits.Load())
	out.count(commitFailures, s.Conflicts.Load(), "conflict")
	out.count(commitFailures, s.Refused.Load(), "refused")
	out.count(commitFailures, s.Failed.Load(), "unavailable")
	return true
}
