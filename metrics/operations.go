// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/internal/wallclock"
)

var (
	absentNodes = desc("db_nodes_absent", "Nodes of the database that have stopped or failed, and were not removed.")
	backupAge   = desc("backup_age_seconds", "Age of the newest scheduled backup, or the uptime if there is none.")
	backupEvery = desc("backup_interval_seconds", "Configured time between scheduled backups, including increments.")
)

// absent counts the nodes that the database expects back. A node that left gracefully raises no other signal.
func (c *collector) absent(ctx context.Context, out sink, d ops.Database) {
	members, err := ops.ClusterAt[cluster.Member](c.node.Name()).Members(ctx)
	if err != nil {
		return // the node has no cluster, or is stopping
	}
	missing := map[banyan.Atom]bool{}
	for _, n := range d.Nodes {
		if n.State != "gone" && n.State != "leaving" {
			missing[n.Name] = true
		}
	}
	for _, m := range members {
		if !m.State.Over() && m.Reach != cluster.Unreachable {
			delete(missing, m.Name)
		}
	}
	out.gauge(absentNodes, float64(len(missing)))
}

func (c *collector) backups(out sink) {
	stats := servicehook.StatsOf(c.node)
	if stats == nil {
		return
	}
	if newest := stats.NewestBackup.Load(); newest != nil {
		out.gauge(backupAge, max(wallclock.Of(c.node).Now().Sub(*newest), 0).Seconds())
		out.gauge(backupEvery, time.Duration(stats.BackupInterval.Load()).Seconds())
	}
}
