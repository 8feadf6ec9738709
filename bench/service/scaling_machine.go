// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// quotaPeriod is shorter than the default of 100 ms, with which a node of 10 % would be paused for 90 ms at a time.
const quotaPeriod = 20 * time.Millisecond

// A machine is a cgroup that stands for a small computer. Its processes and their children share one CPU quota.
type machine struct {
	quota *harness.Quota
	pids  []int
}

// run moves a process and its children to the machine.
func (m *machine) run(p *harness.Process) error {
	// The parent moves before its children are listed, so that none that it starts meanwhile is missed.
	if err := m.quota.Add(p.PID()); err != nil {
		return err
	}
	m.pids = append(m.pids, p.PID())
	for pid := range readProcesses().tree([]int{p.PID()}) {
		if err := m.quota.Add(pid); err != nil {
			return err
		}
	}
	return nil
}

// machines is the machines of a cluster.
type machines []*machine

// add adds a machine without a limit, which runs p.
func (ms *machines) add(p *harness.Process) error {
	quota, err := harness.Cgroups{Period: quotaPeriod}.NewQuota(p.PID())
	if err != nil {
		return fmt.Errorf("create a cgroup: %w", err)
	}
	m := &machine{quota: quota}
	*ms = append(*ms, m)
	return m.run(p)
}

func (ms machines) limit(cores float64) error {
	return ms.each(func(q *harness.Quota) error { return q.Limit(cores) })
}

func (ms machines) lift() error { return ms.each((*harness.Quota).Lift) }

// remove removes the cgroups. Their processes must have been stopped.
func (ms machines) remove() error { return ms.each((*harness.Quota).Remove) }

// each continues after an error, so that one failure does not leave the other cgroups behind.
func (ms machines) each(f func(*harness.Quota) error) (err error) {
	for _, m := range ms {
		err = errors.Join(err, f(m.quota))
	}
	return err
}

// cpuTimes returns the CPU time that each machine has used so far.
func (ms machines) cpuTimes() []time.Duration {
	processes := readProcesses()
	times := make([]time.Duration, len(ms))
	for i, m := range ms {
		for _, used := range processes.tree(m.pids) {
			times[i] += used
		}
	}
	return times
}
