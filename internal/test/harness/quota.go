// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	defaultCgroupRoot = "/sys/fs/cgroup"
	// defaultPeriod is that of Linux and of Kubernetes.
	defaultPeriod = 100 * time.Millisecond
	// removeTimeout is how long Remove waits for the last processes of a cgroup to exit.
	removeTimeout = 10 * time.Second
)

// Cgroups creates quotas. The zero value has the defaults of Linux.
type Cgroups struct {
	Root   string        // where cgroups are mounted
	Period time.Duration // a cgroup that has used up its quota is paused until the next period
}

// Quota is a cgroup that limits the CPU time of its processes together, as a container runtime does. It needs root and
// Linux, and works with both versions of cgroups.
type Quota struct {
	dir     string
	period  time.Duration
	unified bool // version 2
}

// NewQuota is [Cgroups.NewQuota] with the defaults, for a process of the group. Close removes the quota.
func (g *Group) NewQuota(p *Process) (*Quota, error) {
	q, err := Cgroups{}.NewQuota(p.PID())
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.quotas = append(g.quotas, q)
	return q, nil
}

// NewQuota moves a process into a cgroup of its own, without a limit. Remove it after the process has exited.
func (c Cgroups) NewQuota(pid int) (*Quota, error) {
	root := cmp.Or(c.Root, defaultCgroupRoot)
	name := fmt.Sprintf("banyan-test-%d", pid)
	q := &Quota{dir: filepath.Join(root, "cpu", name), period: cmp.Or(c.Period, defaultPeriod)}
	if _, err := os.Stat(filepath.Join(root, "cgroup.controllers")); err == nil {
		q.dir = filepath.Join(root, name)
		q.unified = true
		if err := enableCPUController(root); err != nil {
			return nil, fmt.Errorf("enable the cpu controller of cgroup v2: %w", err)
		}
	}
	if err := os.Mkdir(q.dir, 0o755); err != nil {
		return nil, err
	}
	if err := q.Add(pid); err != nil {
		return nil, errors.Join(err, q.Remove())
	}
	return q, nil
}

// enableCPUController gives the children of a version 2 cgroup the file cpu.max. The controller stays enabled, because
// other cgroups may come to depend on it.
func enableCPUController(dir string) error {
	path := filepath.Join(dir, "cgroup.subtree_control")
	enabled, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if slices.Contains(strings.Fields(string(enabled)), "cpu") {
		return nil
	}
	return os.WriteFile(path, []byte("+cpu"), 0o644)
}

// Add moves a process into the cgroup, unless it has exited. Children that it starts later are in the cgroup too, but
// those that it already has must be added.
func (q *Quota) Add(pid int) error {
	err := q.write("cgroup.procs", strconv.Itoa(pid))
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

// Limit allows the processes so many cores, such as 0.25. Linux requires at least 1 ms per period.
func (q *Quota) Limit(cores float64) error {
	period := q.period.Microseconds()
	quota := int64(cores * float64(period))
	if q.unified {
		return q.write("cpu.max", fmt.Sprint(quota, " ", period))
	}
	if err := q.write("cpu.cfs_period_us", fmt.Sprint(period)); err != nil {
		return err
	}
	return q.write("cpu.cfs_quota_us", fmt.Sprint(quota))
}

// Lift removes the limit.
func (q *Quota) Lift() error {
	if q.unified {
		return q.write("cpu.max", "max")
	}
	return q.write("cpu.cfs_quota_us", "-1")
}

// Remove deletes the cgroup. It waits for processes that are still exiting, such as the children of a killed server.
func (q *Quota) Remove() error {
	deadline := time.Now().Add(removeTimeout)
	for {
		err := os.Remove(q.dir)
		if !errors.Is(err, syscall.EBUSY) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (q *Quota) write(file, value string) error {
	return os.WriteFile(filepath.Join(q.dir, file), []byte(value), 0o644)
}
