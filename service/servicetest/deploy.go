// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"errors"
	"os"
	"slices"
	"sync"
	"testing"
)

// EveryDeploy checks that the next build can take over at any step of a scenario. It is like [EveryCrash], and has the
// same rules and environment variables, but at each step it kills all nodes and restarts them with their data and the
// next build. It does not drain them, because the current build would then continue past the step.
//
// current and next are the arguments of service.Main in each build; swap them to test a rollback. The options of
// service.With are always those of current.
//
// Up to four further runs hold a rollout for 20 minutes from the start of the scenario, which outlasts the default
// retries. Two nodes have the next build. The third takes the scenario's calls, and has at most one of its processes.
// Such a run is skipped if check also fails after a wait of that length without a rollout. The flag -skip /held of
// go test omits these runs.
//
// The test also fails if the next build repeats a step of a workflow under another name. It recognizes that if both
// steps have an undo, or pass the same input to the same named function or entity.
//
// During the deploy, [Cluster.On], [Cluster.Serve], [Cluster.Do] and [Cluster.Service] wait. The first run deploys
// after its last step, so check always runs on the next build. The test fails if that build does not start.
func EveryDeploy(t *testing.T, scenario func(*Cluster), check func(*Cluster) error,
	current, next []any,
) {
	t.Helper()
	test := &crashTest{t: t, scenario: scenario, check: check, parts: parse(t, current), next: new(parse(t, next))}
	test.next.NodeOptions = test.parts.NodeOptions
	test.parts.fewShards = test.parts.fewShards || test.next.fewShards
	test.runAll()
	if !test.failed() && os.Getenv(crashVariable) == "" {
		test.runHeldRollouts()
	}
}

// Deployed reports whether [EveryDeploy] has started the next build, so that a scenario can call that build's
// declarations. It waits for a deploy that is in progress.
func (c *Cluster) Deployed() bool {
	c.awaitDeploy()
	return c.crash != nil && c.crash.deployed.Load()
}

// awaitDeploy stops the test after a failed deploy, since a scenario might retry forever.
func (c *Cluster) awaitDeploy() {
	if r := c.crash; r != nil && r.next != nil && r.awaitRestart() && !r.deployed.Load() {
		c.t.FailNow()
	}
}

// incarnations returns the last incarnation of each node that has started.
func (c *Cluster) incarnations() []*incarnation {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.nodes), func(in *incarnation) bool { return in == nil })
}

// deploy restarts killed nodes with the next build. They start together, because each needs a majority.
func (r *crashRun) deploy(c *Cluster, killed []*incarnation) {
	c.parts.build = r.next.build
	r.deploying.Store(true)
	errs := make([]error, len(killed))
	var work sync.WaitGroup
	for i, in := range killed {
		work.Go(func() { errs[i] = c.restart(in.number, r.next.build) })
	}
	work.Wait()
	if err := errors.Join(errs...); err != nil {
		c.t.Errorf("servicetest: start the next build: %v", err)
		return
	}
	r.note("the next build started")
	c.Pass(settleTime)
	r.deployed.Store(true)
}

// ensureDeploy deploys now if no step has caused a deploy, and stops the test unless the next build runs.
func (r *crashRun) ensureDeploy(c *Cluster) {
	if !r.crashed() {
		all := c.incarnations()
		c.killAll(all)
		r.deploy(c, all)
		c.Pass(quietTime)
	}
	if !r.deployed.Load() {
		c.t.FailNow()
	}
}
