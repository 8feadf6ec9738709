// SPDX-License-Identifier: Apache-2.0

//go:build linux

package placeupgrade

import (
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// Random clients rarely repeat an operation on the other build at the moment that matters. So each roll also has
// operations that one build is certain to begin, and the other to repeat or finish.

// handoverSize is the number of such operations of each type.
const handoverSize = 12

// beginHandover leaves work behind that has had its first effect. All nodes must run the build b.
func (c *script) beginHandover(b build) (ops []*operation) {
	c.t.Helper()
	c.step("begin work on the %s build", b.name)
	l := c.ledger
	var jobs []*operation
	for i := range handoverSize {
		n := c.Nodes[i%len(c.Nodes)]

		// A finished transfer: the other build must find its stored reply.
		finished := l.newTransfer(i)
		l.begin(n, finished)
		c.await(func() error { return l.sendKeyed(n, finished) })

		// A transfer that fails after its nested call: the other build must find the receipt of that call.
		interrupted := l.newTransfer(i + handoverSize)
		interrupted.query.Set("failon", b.name)
		interrupted.query.Set("after", "0s") // its delayed work begins only after the roll
		interrupted.faulty = true
		l.begin(n, interrupted)
		c.await(func() error {
			if l.sendKeyed(n, interrupted) == nil {
				c.t.Fatalf("%s has succeeded on the build that must fail it", interrupted.path())
			}
			return storedOnce(n, entry{interrupted.query.Get("vault"), interrupted.id + ".nested"})
		})

		// A job that posts and then waits: the other build must not post again.
		job := l.newRefill(b.name)
		l.begin(n, job)
		c.await(func() error { return l.sendKeyed(n, job) })
		jobs = append(jobs, job)
		ops = append(ops, finished, interrupted, job)
	}
	// A job may repeat its post if its node is killed before the wait is stored. A second attempt comes after that.
	for _, job := range jobs {
		c.await(func() error {
			if attempts := len(c.occurrences("waiting", job.id)); attempts < 2 {
				return fmt.Errorf("the job of %s has had %d attempts", job.path(), attempts)
			}
			return nil
		})
	}
	return ops
}

// finishHandover repeats the operations once all nodes run the other build, and waits for their effects.
func (c *script) finishHandover(ops []*operation) {
	c.t.Helper()
	c.step("repeat %d operations on the other build", len(ops))
	for i, op := range ops {
		c.await(func() error { return c.ledger.sendKeyed(c.Nodes[i%len(c.Nodes)], op) })
	}
	for _, op := range ops {
		for _, e := range op.effects {
			c.await(func() error { return storedOnce(c.Nodes[0], e) })
		}
	}
}

// storedOnce returns an error unless the ledger of an entry has it exactly once.
func storedOnce(n *harness.Node, e entry) error {
	var ids []string
	if err := post(n, "/read/"+e.key, &ids); err != nil {
		return err
	}
	if times := len(slices.DeleteFunc(ids, func(id string) bool { return id != e.id })); times != 1 {
		return fmt.Errorf("%s has %s %d times", e.key, e.id, times)
	}
	return nil
}
