// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/retry"
)

const (
	// holdTime outlasts the default attempts at any work.
	holdTime = 20 * time.Minute
	// heldNode keeps the current build meanwhile.
	heldNode = 0
	// maxStragglers bounds the runs in which a process stays on that node.
	maxStragglers = 3
)

// heldRollout is a rollout that stops for holdTime before its last node.
type heldRollout struct {
	processes []string
	straggler string // the one among them that stays with the current build, or ""
	// control means that no node is updated until holdTime has passed.
	control bool

	until    time.Time
	finished chan struct{}
	checkErr error
}

func (h *heldRollout) String() string {
	if h.straggler == "" {
		return "a held rollout"
	}
	return "a held rollout that has not reached " + h.straggler
}

func (test *crashTest) runHeldRollouts() {
	test.t.Helper()
	maps.DeleteFunc(test.processes, func(_ string, runs int) bool { return runs == 1 }) // its key was generated
	processes := slices.Sorted(maps.Keys(test.processes))
	stragglers := []string{""}
	if len(processes) > 1 {
		for _, i := range sample(len(processes), maxStragglers) {
			stragglers = append(stragglers, processes[i])
		}
	}
	for _, straggler := range stragglers {
		held := &heldRollout{processes: processes, straggler: straggler}
		passed := test.t.Run(held.String(), func(t *testing.T) { test.runHeld(t, held) })
		if !passed || test.failed() {
			return
		}
	}
}

func (test *crashTest) runHeld(t *testing.T, held *heldRollout) {
	t.Helper()
	r := test.execute(t, &crashRun{held: held})
	if held.checkErr == nil {
		return
	}
	control := &heldRollout{control: true}
	test.execute(t, &crashRun{held: control})
	if control.checkErr != nil {
		t.Skipf("servicetest: after %v, the check fails even without a held rollout: %v", holdTime, control.checkErr)
	}
	t.Errorf("servicetest: check failed: %v\n%s", held.checkErr, r.report(test.t.Name()))
}

// holdRollout begins the rollout. It finishes that in the background, because the scenario may wait for work that waits
// for the next build. The caller must call stop.
func (r *crashRun) holdRollout(c *Cluster) (stop func()) {
	h := r.held
	r.deploying.Store(true)
	c.jobs.Separate.Store(true)
	rest := []int{heldNode + 2, heldNode + 1, heldNode}
	if !h.control {
		if !r.roll(c, rest[:2]) {
			c.t.FailNow()
		}
		rest = rest[2:]
		h.placeProcesses(c)
	}
	h.until = time.Now().Add(holdTime)
	h.finished = make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer close(h.finished)
		select {
		case <-time.After(holdTime):
		case <-stopped:
			return
		}
		r.mu.Lock()
		r.restarted = h.finished // the calls of the scenario wait for that
		r.mu.Unlock()
		c.doze.Disturb()
		r.deployed.Store(r.roll(c, rest))
	}()
	return func() {
		close(stopped)
		<-h.finished
	}
}

// roll updates nodes in turn, and reports whether all have started.
func (r *crashRun) roll(c *Cluster, nodes []int) bool {
	for _, node := range nodes {
		in := c.running(node)
		err := c.update(node, r.next.build)
		if in != nil {
			in.cancelCalls()
		}
		if err != nil {
			c.t.Error(err)
			return false
		}
		r.note(fmt.Sprintf("node %d has the next build", node))
	}
	return true
}

func (h *heldRollout) placeProcesses(c *Cluster) {
	move := func(process string, node int) {
		s := c.running(node).service
		if s.Placer != nil && process != "" {
			_ = placeHooks.MoveProcess(s.Node.Context(c.t.Context()), s.Placer, process) // that build may not have it
		}
	}
	for _, i := range sample(len(h.processes), defaultRuns) {
		move(h.processes[i], heldNode+1)
	}
	move(h.straggler, heldNode) // last, because it may share its shard
	c.Pass(propagationTime)
}

// await returns when the rollout has finished, and work that has waited for it has had its next attempt.
func (h *heldRollout) await(c *Cluster) {
	c.Pass(time.Until(h.until))
	<-h.finished
	c.Pass(retry.LastPause)
}
