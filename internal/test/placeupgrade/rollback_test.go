// SPDX-License-Identifier: Apache-2.0

//go:build unix

package placeupgrade

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// features are the operations and checks for what a release has added.
type features struct {
	files   []string                          // of testdata/node
	senders []func(*load, *harness.Node) bool // clients choose among them at random
	probes  []func(*load)                     // they run under load, after each restart
	checks  []check                           // they run once the clients have stopped
}

func (f features) with(more features) features {
	return features{
		files:   slices.Concat(f.files, more.files),
		senders: slices.Concat(f.senders, more.senders),
		probes:  slices.Concat(f.probes, more.probes),
		checks:  slices.Concat(f.checks, more.checks),
	}
}

// releases lists the releases after 6fe7244, oldest first.
var releases = []struct {
	commit string
	added  features
}{
	{"f29c4384", addedByF29c4384},
	{"00f144bd", addedBy00f144bd},
	{"cf9841e8", features{}},
}

// TestUpdateAndRollback updates a cluster from each release to this tree, one node at a time, and rolls it back in the
// same way. Clients use the release's features through all nodes meanwhile. Each effect of an acknowledged operation
// must be stored exactly once.
//
// The test keeps the conditions of docs/upgrading.md for a rollback: it does not upgrade the database, uses no feature
// that the release lacks, and has too few jobs for a backlog on disk.
func TestUpdateAndRollback(t *testing.T) {
	needs.Nightly(t)
	all := features{files: []string{"main.go"}, senders: []func(*load, *harness.Node) bool{(*load).sendBasic}}
	for _, r := range releases {
		all = all.with(r.added)
		t.Run(r.commit, func(t *testing.T) { updateAndRollBack(t, r.commit, all) })
	}
}

func updateAndRollBack(t *testing.T, commit string, f features) {
	old, current := build(t, commit, f.files...)
	c := newCluster(t)
	l := newLoad(c)
	probe := func() {
		t.Helper()
		c.awaitShards()
		l.awaitProgress(c.Nodes...)
		for _, p := range f.probes {
			p(l)
		}
	}
	// The second node is killed, so that nodes of both builds take over its unfinished work.
	roll := func(age, program string) {
		t.Helper()
		for i, n := range c.Nodes {
			if i == 1 {
				c.step("kill %s", n.Name)
				n.Kill()
				l.awaitProgress(c.others(n)...)
			} else {
				c.step("stop %s", n.Name)
				c.stop(n)
			}
			c.step("start %s with the %s build", n.Name, age)
			c.start(program)
			probe()
		}
	}
	verify := func() {
		t.Helper()
		c.step("repeat all keyed operations")
		l.repeatAll()
		c.step("verify")
		l.awaitReminders()
		c.await(func() error { return l.verify(f.checks) }) // posts, jobs and workflows finish in the background
	}

	c.step("start with the old build")
	c.start(old)
	l.horizon.Store(int64(20 * time.Second)) // set by one build, due on the other
	l.start(100*time.Millisecond, func(n *harness.Node) bool { return f.senders[rand.N(len(f.senders))](l, n) })
	probe()
	roll("new", current)
	roll("old", old)
	l.stop()
	verify()

	// Work that is finished but still stored would now run again.
	c.step("restart all nodes with the new build")
	c.stop(c.Nodes...)
	c.start(current)
	verify()
	l.logOutcomes()
}

// awaitShards waits until all nodes hold entities. Until then, a restarted node would only forward calls.
func (c *cluster) awaitShards() {
	c.t.Helper()
	c.awaitAllListed("/holders")
}

// awaitAllListed waits until each node responds with the names of all nodes.
func (c *cluster) awaitAllListed(path string) {
	c.t.Helper()
	var want []string
	for _, n := range c.Nodes {
		want = append(want, n.Name)
	}
	for _, n := range c.Nodes {
		c.await(func() error {
			var got []string
			if err := post(n, path, &got); err != nil || !slices.Equal(got, want) {
				return errors.Join(err, fmt.Errorf("%s on %s lists %v, want %v", path, n.Name, got, want))
			}
			return nil
		})
	}
}

// begin sends a keyed operation for the first time. From now on, clients may repeat it.
func (l *load) begin(n *harness.Node, op *operation) bool {
	l.mu.Lock()
	l.keyed = append(l.keyed, op)
	l.mu.Unlock()
	return l.sendKeyed(n, op) == nil
}

// repeatRandom repeats an earlier keyed operation, whether its outcome is known or not.
func (l *load) repeatRandom(n *harness.Node) bool {
	l.mu.Lock()
	earlier := l.keyed
	l.mu.Unlock()
	return len(earlier) > 0 && l.sendKeyed(n, earlier[rand.N(len(earlier))]) == nil
}

// repeatAll repeats each keyed operation until it gets a reply, so that no outcome stays unknown.
func (l *load) repeatAll() {
	l.c.t.Helper()
	waiting := l.keyed
	l.c.await(func() (failure error) {
		var mu sync.Mutex
		var failed []*operation
		forEach(l.c, waiting, func(n *harness.Node, op *operation) {
			if err := l.sendKeyed(n, op); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failed = append(failed, op)
				failure = err
			}
		})
		waiting = failed
		return failure
	})
}

// probeSchedule returns a probe for a ledger that gets an entry each second. The schedule must continue, and must not
// have run more often than it was due. It may have run less often, because missed times count as one.
func probeSchedule(key string) func(*load) {
	return func(l *load) {
		l.c.t.Helper()
		var before, now []string
		l.c.await(func() error { return post(l.c.Nodes[0], "/read/"+key, &before) })
		l.c.await(func() error {
			if err := post(l.c.Nodes[0], "/read/"+key, &now); err != nil || len(now) > len(before) {
				return err
			}
			return fmt.Errorf("the schedule of %s has stalled after %d runs", key, len(now))
		})
		if due := int(time.Since(l.c.created)/time.Second) + 1; len(now) > due {
			l.c.t.Errorf("the schedule of %s has run %d times, but was due at most %d times", key, len(now), due)
		}
	}
}
