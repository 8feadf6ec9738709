// SPDX-License-Identifier: Apache-2.0

//go:build unix

package placeupgrade

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// coldKeys is the number of entities that only the old build writes. Nothing but the migration moves their rows, in
// the order of their keys, and it needs many transactions for them.
const coldKeys = 3000

func coldKey(i int) string { return fmt.Sprintf("cold%04d", i) }

// TestRollingUpdate updates a cluster from 6fe7244, with a rollback halfway, upgrades its database and kills
// the node that migrates the rows. Clients write through all nodes meanwhile. Each acknowledged write and reminder must
// be stored exactly once.
func TestRollingUpdate(t *testing.T) {
	needs.Time(t)
	old, current := build(t, "6fe7244", "main.go")
	c := newScript(t, basic)
	l := c.ledger
	a, b := c.Nodes[0], c.Nodes[1]
	roll := func(age, program string, nodes ...*harness.Node) {
		t.Helper()
		for _, n := range nodes {
			c.step("restart %s with the %s build", n.Name, age)
			c.stop(n)
			c.start(program)
			c.awaitProgress(c.Nodes...)
		}
	}

	c.step("start with the old build")
	c.start(old)
	writeColdKeys(l)
	load := c.startLoad(20 * time.Millisecond)
	c.awaitProgress(c.Nodes...)

	roll("new", current, a, b)
	if err := post(a, "/upgrade", new(bool)); err == nil || !strings.Contains(err.Error(), db.ErrOldBuild.Error()) {
		t.Fatalf("an upgrade with an old node returned %v, want %v", err, db.ErrOldBuild)
	}
	roll("old", old, b, a)
	roll("new", current, c.Nodes...)
	l.horizon.Store(int64(5 * time.Second))

	victim := upgradeAndKill(c)
	survivors := c.others(victim)
	c.step("wait for the migration")
	c.awaitNoOldRows(survivors[0], "account:")
	c.awaitProgress(survivors...)
	c.step("restart %s", victim.Name)
	c.start(current)
	c.awaitProgress(c.Nodes...)
	c.await(func() error {
		if len(c.logged("entity migration finished")) == 0 {
			return errors.New("no node has logged the end of the migration")
		}
		return nil
	})
	t.Log(c.logged("entity migration finished"))

	c.step("stop all nodes")
	c.stop(c.Nodes...)
	for _, n := range c.Nodes {
		harness.Check(t, n.Start(harness.Cmd(old)))
		err := n.Wait(harness.Timeout)
		if n.State().ExitCode() < 1 || !regexp.MustCompile(`(?m)^ledger: .*has another format`).MatchString(n.Log()) {
			t.Errorf("the old build must refuse the directory of %s, but exited with %v", n.Name, err)
		}
	}
	c.step("start all nodes")
	c.start(current)
	c.awaitProgress(c.Nodes...)
	load.Stop()

	c.step("wait for the reminders")
	l.awaitReminders()
	c.step("verify")
	harness.Check(t, l.verify(c.client))
	l.logOutcomes()
	c.awaitNoOldRows(a, "account:")
}

func writeColdKeys(l *Ledger) {
	var keys []string
	for i := range coldKeys {
		keys = append(keys, coldKey(i))
	}
	forEach(l.c, keys, func(n *harness.Node, key string) {
		for try := 0; try < 10 && !l.send(n, "write", key, 0); try++ {
		}
	})
}

// upgradeAndKill upgrades the database, and kills the migrating node as soon as it has moved the first cold key.
func upgradeAndKill(c *script) *harness.Node {
	var rows int
	c.await(func() error { return post(c.Nodes[0], "/oldrows/account:cold", &rows) })
	if rows != coldKeys {
		c.t.Fatalf("before the upgrade banyan_place has %d cold rows, want %d", rows, coldKeys)
	}
	var planner string
	c.await(func() error { return post(c.Nodes[0], "/planner", &planner) })
	victim := c.Nodes[slices.IndexFunc(c.Nodes, func(n *harness.Node) bool { return n.Name == planner })]

	c.step("upgrade the database")
	c.await(func() error { return post(c.Nodes[0], "/upgrade", new(bool)) })
	c.awaitNoOldRows(victim, "account:"+coldKey(0))
	victim.Kill()
	c.step("killed %s", victim.Name)
	if len(c.logged("entity migration finished")) > 0 { // a matter of timing, so it is not an error
		c.t.Log("the migration finished before the kill: this run does not test its resumption")
	}
	return victim
}

func (c *script) awaitNoOldRows(n *harness.Node, prefix string) {
	c.t.Helper()
	c.await(func() error {
		var rows int
		err := post(n, "/oldrows/"+prefix, &rows)
		if err == nil && rows > 0 {
			err = fmt.Errorf("banyan_place still has %d rows with the prefix %q", rows, prefix)
		}
		return err
	})
}
