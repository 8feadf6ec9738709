// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	// quotaPeriod is the default of Linux and of Kubernetes.
	quotaPeriod = 100 * time.Millisecond
)

// Quota is a cgroup that limits the CPU time of one process, as a container runtime does. It needs root and Linux, and
// works with both versions of cgroups.
type Quota struct {
	dir     string
	unified bool // version 2
}

// NewQuota moves a process into a cgroup of its own, without a limit. Remove it after the process has exited.
func NewQuota(p *Process) (*Quota, error) {
	name := fmt.Sprintf("banyan-test-%d", p.PID())
	q := &Quota{dir: filepath.Join(cgroupRoot, "cpu", name)}
	if _, err := os.Stat(filepath.Join(cgroupRoot, "cgroup.controllers")); !errors.Is(err, fs.ErrNotExist) {
		q = &Quota{dir: filepath.Join(cgroupRoot, name), unified: true}
	}
	if err := os.Mkdir(q.dir, 0o755); err != nil {
		return nil, err
	}
	if err := q.write("cgroup.procs", strconv.Itoa(p.PID())); err != nil {
		return nil, errors.Join(err, q.Remove())
	}
	return q, nil
}

// Limit allows the process so many cores, such as 0.25.
func (q *Quota) Limit(cores float64) error {
	micros := int64(cores * float64(quotaPeriod.Microseconds()))
	if q.unified {
		return q.write("cpu.max", fmt.Sprint(micros, " ", quotaPeriod.Microseconds()))
	}
	return q.write("cpu.cfs_quota_us", fmt.Sprint(micros))
}

// Remove deletes the cgroup.
func (q *Quota) Remove() error { return os.Remove(q.dir) }

func (q *Quota) write(file, value string) error {
	return os.WriteFile(filepath.Join(q.dir, file), []byte(value), 0)
}
