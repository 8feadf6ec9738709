// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clockguard"
	"github.com/banyan-go/banyan/internal/friend"
)

// clockServerName is the name that clockguard.Serve registers.
const clockServerName banyan.Atom = "banyan_clock"

// keepRunning starts a process, and restarts it after each exit until the membership ends.
func (c *Cluster) keepRunning(name string, start func() (banyan.PID, error)) error {
	wait, err := friend.Of[banyan.Node]().KeepRunning(c.ctx, c.node, name, start)
	if err == nil {
		c.run(wait) // so end sees the last process that start has returned
	}
	return err
}

// startClockServer starts the process that answers clock comparisons.
func (c *Cluster) startClockServer() (banyan.PID, error) {
	stop, err := clockguard.Serve(c.node)
	if err != nil {
		return banyan.PID{}, err
	}
	c.stopClock = stop
	pid, _ := c.node.Whereis(clockServerName) // zero if it has exited already, which causes a restart
	return pid, nil
}
