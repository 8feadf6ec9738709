// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var safeSeeds = flag.Uint64("safe-seeds", 4, "the number of seeds for TestApprovedRestartsKeepWritesGoing")

type (
	odometer struct{ Miles int }
	drive    struct{}
)

func (drive) Call(o *odometer, _ *banyan.Self) (int, error) {
	o.Miles++
	return o.Miles, nil
}

func init() { banyan.RegisterCall[drive]("%drive") }

var odometers = place.Entities("odometer", func(context.Context, *banyan.Self) (*odometer, error) { return &odometer{}, nil },
	place.Transactional(), place.Shards(8))

// TestApprovedRestartsKeepWritesGoing stops the nodes that "banyan node safe" approves, while connections are cut and
// members are replaced.
func TestApprovedRestartsKeepWritesGoing(t *testing.T) {
	needs.Time(t)
	var verdicts [2]int // under a partition: refused, approved
	for seed := range *safeSeeds {
		size := 3 + int(seed%3)
		servicetest.RunService(t, size, func(c *servicetest.Cluster) {
			defer c.Sim.HealAll()
			o := &operator{t: t, c: c, random: rand.New(rand.NewPCG(seed, 0))}
			o.members = o.random.Perm(size)
			for round := range 4 {
				o.story = fmt.Sprintf("seed %d, round %d:", seed, round)
				if o.random.IntN(4) == 0 {
					o.replace()
				}
				cuts := o.random.IntN(3)
				o.cut(cuts)
				refused := o.stopAnApprovedNode()
				switch {
				case cuts == 0 && refused > 0:
					t.Errorf("%s a healthy cluster has refused a restart", o.story)
				case cuts > 0 && refused < size:
					verdicts[1]++
				}
				verdicts[0] += refused
			}
		}, odometers)
	}
	t.Logf("under partitions, %d restarts were refused and %d approved", verdicts[0], verdicts[1])
	if slices.Contains(verdicts[:], 0) {
		t.Error("the seeds do not reach both verdicts")
	}
}

type operator struct {
	t       *testing.T
	c       *servicetest.Cluster
	random  *rand.Rand
	members []int
	story   string
}

func (o *operator) name(node int) string { return fmt.Sprintf("n%d@sim", node) }

func (o *operator) shuffle() {
	o.random.Shuffle(len(o.members), func(i, j int) { o.members[i], o.members[j] = o.members[j], o.members[i] })
}

// replace keeps node 0, which is the seed of the others.
func (o *operator) replace() {
	i := slices.IndexFunc(o.members, func(node int) bool { return node != 0 })
	old := o.members[i]
	o.members[i] = o.c.Add()
	o.story += fmt.Sprintf(" %d replaces %d;", o.members[i], old)
	ctx, cancel := context.WithTimeout(o.c.On(0), 5*time.Minute)
	defer cancel()
	if err := o.c.Service(0).DB.Remove(ctx, banyan.Atom(o.name(old))); err != nil {
		o.t.Fatal(o.story, err)
	}
	o.c.Stop(old)
}

func (o *operator) cut(pairs int) {
	for range pairs {
		o.shuffle()
		o.c.Sim.Partition(o.name(o.members[0]), o.name(o.members[1]))
		o.story += fmt.Sprintf(" cut %v;", o.members[:2])
	}
	o.c.Pass(time.Duration(4+o.random.IntN(8)) * time.Second)
}

// stopAnApprovedNode heals the cluster afterwards. It returns how many nodes were refused first.
func (o *operator) stopAnApprovedNode() (refused int) {
	defer o.c.Pass(20 * time.Second)
	defer o.c.Sim.HealAll()
	o.shuffle()
	for _, node := range o.members {
		reasons, err := ops.DBAt("").Unsafe(o.c.On(node))
		if err != nil || len(reasons) > 0 {
			o.story += fmt.Sprintf(" not %d: %v %v;", node, reasons, err)
			refused++
			continue
		}
		if o.random.IntN(2) == 0 {
			o.story += fmt.Sprintf(" stop %d;", node)
			o.c.Stop(node)
		} else {
			o.story += fmt.Sprintf(" kill %d;", node)
			o.c.Kill(node)
		}
		o.writeWithout(node)
		o.c.Sim.HealAll()
		if err := o.c.Restart(node); err != nil {
			o.t.Fatal(o.story, err)
		}
		break
	}
	return refused
}

func (o *operator) writeWithout(stopped int) {
	others := slices.DeleteFunc(slices.Clone(o.members), func(node int) bool { return node == stopped })
	for key := range 24 {
		node := others[key%len(others)]
		if _, err := banyan.Call(o.c.On(node), odometers.Of(fmt.Sprint(key)), drive{}, banyan.Timeout(10*time.Second)); err != nil {
			o.t.Fatalf("%s a write on node %d: %v", o.story, node, err)
		}
	}
}

func TestRelayLowersTheTolerance(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		expect := func(want int) {
			t.Helper()
			c.Pass(15 * time.Second)
			ofCluster, err := db.At("n2@sim").Resilience(c.On(2))
			ofNode, nodeErr := ops.DBAt("").Replicas(c.On(0))
			if err := errors.Join(err, nodeErr); err != nil || ofCluster.Tolerates != want || ofNode.Tolerates() != want {
				t.Errorf("got %d and %d, %v, want %d", ofCluster.Tolerates, ofNode.Tolerates(), err, want)
			}
		}
		c.Sim.Partition("n0@sim", "n1@sim")
		expect(0)
		c.Sim.HealAll()
		expect(1)
	}, odometers)
}
