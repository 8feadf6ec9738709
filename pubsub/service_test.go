// SPDX-License-Identifier: Apache-2.0

package pubsub_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// detection is more than package cluster needs to notice a silent node, and far less than the tick time.
const detection = 5 * time.Second

func TestNodeFailures(t *testing.T) {
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		inboxes := map[int]*inbox[int]{}
		use := func(i int) {
			join(t, c.On(i), string(rune('a'+i)))
			inboxes[i] = subscribe(t, c.On(i), numbers, "a")
		}
		n := 0
		// verify checks that these nodes list these members, and that they alone receive what the first publishes.
		verify := func(members string, nodes ...int) {
			t.Helper()
			n++
			check(t, numbers.Publish(c.On(nodes[0]), "a", n))
			settle()
			for _, i := range nodes {
				expectMembers(t, c.On(i), members)
				expect(t, inboxes[i], n)
			}
			for i, in := range inboxes {
				if got, _, _ := in.take(); len(got) > 0 {
					t.Fatalf("node %d got %v", i, got)
				}
			}
		}
		for i := range 5 {
			use(i)
		}
		verify("a b c d e", 0, 1, 2, 3, 4)

		t.Log("kill and restart")
		c.Kill(4)
		verify("a b c d", 0, 1, 2, 3)
		check(t, c.Restart(4))
		use(4)
		for i := range 4 { // the node may have published just before it was killed
			expectLag(t, inboxes[i])
			inboxes[i] = subscribe(t, c.On(i), numbers, "a")
		}
		verify("a b c d e", 4, 0, 1, 2, 3)

		t.Log("partition and heal")
		c.Sim.Isolate(name(3))
		c.Pass(detection)
		verify("a b c e", 0, 1, 2, 4)
		verify("d", 3)
		join(t, c.On(3), "x")
		c.Sim.HealAll()
		c.Pass(2 * detection)
		for i := range 5 { // each side has missed a message of the other
			expectLag(t, inboxes[i])
			inboxes[i] = subscribe(t, c.On(i), numbers, "a")
		}
		verify("a b c d e x", 0, 1, 2, 3, 4)
		verify("a b c d e x", 3, 0, 1, 2, 4)

		t.Log("a cut between two nodes is relayed")
		c.Sim.Partition(name(0), name(1))
		c.Pass(detection)
		verify("a b c d e x", 0, 1, 2, 3, 4)
		c.Sim.HealAll()
		c.Pass(3 * detection)

		t.Log("a node is added")
		use(c.Add())
		verify("a b c d e f x", 5, 0, 1, 2, 3, 4)

		t.Log("drain and stop")
		check(t, c.Service(5).Cluster.Quiesce(c.On(5)))
		verify("a b c d e f x", 0, 1, 2, 3, 4, 5)
		c.Stop(5)
		c.Pass(time.Minute) // a graceful stop loses nothing, so the subscriptions stay open
		verify("a b c d e x", 0, 1, 2, 3, 4)

		t.Log("power off")
		c.Sim.PowerOff(name(2))
		c.Pass(detection)
		verify("a b d e x", 0, 1, 3, 4)
	})
}

type counter struct{ N int }

// add publishes the new count, and then stays in its turn for a second.
type add struct{ Fail bool }

var errRefused = errors.New("refused")

func (m add) Call(c *counter, self *banyan.Self) (int, error) {
	c.N++
	if err := numbers.Publish(self, "count", c.N); err != nil {
		return 0, err
	}
	<-time.After(time.Second)
	if m.Fail {
		return 0, errRefused
	}
	return c.N, nil
}

var counters = place.Entities("counter",
	func(context.Context, *banyan.Self) (*counter, error) { return &counter{}, nil }, place.Transactional())

func init() { banyan.RegisterCall[add]("%pubsub_test_add") }

func TestTransactionalEntityPublishesOnCommit(t *testing.T) {
	servicetest.Run(t, 5, func(c *servicetest.Cluster) {
		home := c.Where(counters, "k")
		in := subscribe(t, c.On((home+1)%5), numbers, "count") // the entity is the first user on its own node
		call := func(m add) {
			t.Helper()
			result := make(chan error, 1)
			go func() { result <- second(banyan.Call(c.On(0), counters.Of("k"), m)) }()
			c.Pass(time.Second / 2)
			expect(t, in)
			if err := <-result; (err != nil) != m.Fail {
				t.Fatal(err)
			}
			settle()
		}
		call(add{})
		expect(t, in, 1)
		call(add{Fail: true})
		expect(t, in)
		call(add{})
		expect(t, in, 2)
	}, counters)
}
