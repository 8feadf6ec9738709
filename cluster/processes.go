// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clockguard"
	"github.com/banyan-go/banyan/internal/friend"
)

// keepRunning starts a process, and restarts it after each exit until the membership ends.
func (c *Cluster) keepRunning(name string, start func() (banyan.PID, error)) error {
	wait, err := friend.Of[banyan.Node]().KeepRunning(c.ctx, c.node, name, start)
	if err == nil {
		c.run(wait) // so end sees the last process that start has returned
	}
	return err
}

// startClockServer starts the process that answers clock comparisons.
func (c *Cluster) startClockServer() error {
	return c.keepRunning(string(clockguard.ServerName), func() (banyan.PID, error) {
		pid, stop, err := clockguard.Serve(c.node)
		if err == nil {
			c.stopClock = stop
		}
		return pid, err
	})
}
