// SPDX-License-Identifier: Apache-2.0

//go:build linux

package placeupgrade

import (
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

// previousRelease is the commit from which a rolling update must work. Git can fetch a commit only by its full name.
const previousRelease = "116a1a9d7512eb74b9f28ea03c0a32d906e93218"

// TestUpdateAndRollback updates a cluster from the previous release to this tree, one node at a time, rolls it back,
// updates it again and upgrades its database. Clients write through all nodes meanwhile. Each effect of an acknowledged
// operation must be stored exactly once.
func TestUpdateAndRollback(t *testing.T) {
	needs.Time(t)
	root, err := harness.ModuleRoot()
	harness.Check(t, err)
	previous := compile(t, "previous", needs.Commit(t, previousRelease))
	current := compile(t, "current", root)

	t.Run("embedded", func(t *testing.T) { newScript(t).updateAndRollBack(previous, current) })
	t.Run("postgres", func(t *testing.T) {
		needs.Program(t, "postgresql", sqlserver.Program("initdb"))
		server, err := sqlserver.ForTest(t).Postgres("fsync=off") // only nodes are killed
		harness.Check(t, err)
		newScript(t, "BANYAN_POSTGRES="+sqlserver.URL("postgres", server.Port)).updateAndRollBack(previous, current)
	})
}

func (c *script) updateAndRollBack(previous, current build) {
	c.step("start with the previous build")
	c.start(previous)
	load := c.startLoad()
	c.probe()
	c.checkCommand(current)
	c.roll(previous, current)
	c.checkCommand(previous)
	c.roll(current, previous)

	// Only an audit reads everything, so only it shows that the previous build can read all that the current one wrote.
	load.Stop()
	c.audit()

	load = c.startLoad()
	c.roll(previous, current)
	c.step("upgrade the database")
	harness.Run(c.t, c.banyan(current, "db upgrade"))
	c.probe()
	load.Stop()
	c.audit()

	// Work that is finished but still stored would now run again.
	c.step("stop and restart all nodes")
	c.stop(c.Nodes...)
	c.start(current)
	c.audit()
	c.t.Log(c.ledger.summary())
}

// roll replaces one node at a time. The second is killed, so that nodes of both builds take over its unfinished work.
func (c *script) roll(from, to build) {
	c.t.Helper()
	unfinished := c.beginHandover(from)
	for i, n := range c.Nodes {
		if i == 1 {
			c.step("kill %s", n.Name)
			n.Kill()
			c.awaitProgress(c.others(n)...)
		} else {
			c.step("stop %s", n.Name)
			c.stop(n)
		}
		c.step("start %s with the %s build", n.Name, to.name)
		c.start(to)
		c.probe()
	}
	c.finishHandover(unfinished)
}

// probe waits until all nodes do their share of the work, and runs the probes of the workload.
func (c *script) probe() {
	c.t.Helper()
	c.awaitAllListed("/holders") // until then, a restarted node would only forward calls
	c.awaitProgress(c.Nodes...)
	harness.Check(c.t, c.ledger.probe(c.ctx, c.client))
}

func (c *script) audit() {
	c.t.Helper()
	c.step("audit")
	harness.Check(c.t, c.ledger.Audit(c.ctx, c.client))
}
