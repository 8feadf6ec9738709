// SPDX-License-Identifier: Apache-2.0

//go:build unix

package placeupgrade

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// coldKeys is the number of entities that only the old build writes. Nothing but the migration moves their rows, in
// the order of their keys, and it needs many transactions for them.
const coldKeys = 3000

func coldKey(i int) string { return fmt.Sprintf("cold%04d", i) }

// TestRollingUpdate updates a cluster from the released build, with a rollback halfway, upgrades its database and kills
// the node that migrates the rows. Clients write through all nodes meanwhile. Each acknowledged write and reminder must
// be stored exactly once.
func TestRollingUpdate(t *testing.T) {
	needs.Time(t)
	old, current := buildBoth(t)
	c := newCluster(t)
	l := newLoad(c)
	a, b := c.nodes[0], c.nodes[1]
	roll := func(build, program string, nodes ...*node) {
		t.Helper()
		for _, n := range nodes {
			c.step("restart %s with the %s build", n.name, build)
			c.stop(n)
			c.start(program, n)
			l.awaitProgress(c.nodes...)
		}
	}

	c.step("start with the old build")
	c.start(old, c.nodes...)
	writeColdKeys(l)
	l.horizon.Store(int64(20 * time.Second)) // set by one build, fired by the other, also after the migration
	l.start()
	l.awaitProgress(c.nodes...)

	roll("new", current, a, b)
	if err := a.post("/upgrade", nil); err == nil || !strings.Contains(err.Error(), db.ErrOldBuild.Error()) {
		t.Fatalf("an upgrade with an old node returned %v, want %v", err, db.ErrOldBuild)
	}
	roll("old", old, b, a)
	roll("new", current, c.nodes...)
	l.horizon.Store(int64(5 * time.Second))

	victim := upgradeAndKill(c)
	survivors := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n == victim })
	c.step("wait for the migration")
	awaitNoOldRows(survivors[0], "account:")
	l.awaitProgress(survivors...)
	c.step("restart %s", victim.name)
	c.start(current, victim)
	l.awaitProgress(c.nodes...)
	await(t, func() error {
		if len(c.logged("entity migration finished")) == 0 {
			return errors.New("no node has logged the end of the migration")
		}
		return nil
	})
	t.Log(c.logged("entity migration finished"))

	c.step("stop all nodes")
	c.stop(c.nodes...)
	for _, n := range c.nodes {
		n.start(old)
		err := n.awaitExit()
		refusals := c.logged(n.name + ": ledger: ")
		if err == nil || len(refusals) == 0 || !strings.Contains(refusals[len(refusals)-1], "has another format") {
			t.Errorf("the old build must refuse the directory of %s, but exited with %v: %q", n.name, err, refusals)
		}
	}
	c.step("start all nodes")
	c.start(current, c.nodes...)
	l.awaitProgress(c.nodes...)
	l.stop()

	c.step("wait for the reminders")
	l.awaitReminders()
	c.step("verify")
	l.verify()
	awaitNoOldRows(a, "account:")
}

func writeColdKeys(l *load) {
	var keys []string
	for i := range coldKeys {
		keys = append(keys, coldKey(i))
	}
	l.forEach(keys, func(n *node, key string) {
		for try := 0; try < 10 && !l.send(n, "write", key, 0); try++ {
		}
	})
}

// upgradeAndKill upgrades the database, and kills the migrating node as soon as it has moved the first cold key.
func upgradeAndKill(c *cluster) *node {
	var rows int
	await(c.t, func() error { return c.nodes[0].post("/oldrows/account:cold", &rows) })
	if rows != coldKeys {
		c.t.Fatalf("before the upgrade banyan_place has %d cold rows, want %d", rows, coldKeys)
	}
	var planner string
	await(c.t, func() error { return c.nodes[0].post("/planner", &planner) })
	victim := c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n.name == planner })]

	c.step("upgrade the database")
	await(c.t, func() error { return c.nodes[0].post("/upgrade", nil) })
	awaitNoOldRows(victim, "account:"+coldKey(0))
	victim.kill()
	c.step("killed %s", victim.name)
	if len(c.logged("entity migration finished")) > 0 { // a matter of timing, so it is not an error
		c.t.Log("the migration finished before the kill: this run does not test its resumption")
	}
	return victim
}

func awaitNoOldRows(n *node, prefix string) {
	n.c.t.Helper()
	await(n.c.t, func() error {
		var rows int
		err := n.post("/oldrows/"+prefix, &rows)
		if err == nil && rows > 0 {
			err = fmt.Errorf("banyan_place still has %d rows with the prefix %q", rows, prefix)
		}
		return err
	})
}
