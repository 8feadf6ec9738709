// SPDX-License-Identifier: Apache-2.0

package cpu

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Quota is the CPU limit of the program's cgroup. The zero value means that there is none.
type Quota struct {
	Cores float64
	// Periods counts the periods in which the cgroup has run, and Throttled those in which it has used up its quota.
	Periods, Throttled uint64
}

// ReadQuota reads the limit from the files of Linux.
func ReadQuota() Quota { return readQuota(os.DirFS("/")) }

// ThrottledSince returns the share of the periods since an earlier reading in which the program was throttled.
func (q Quota) ThrottledSince(earlier Quota) float64 {
	if earlier.Cores == 0 || q.Periods <= earlier.Periods || q.Throttled < earlier.Throttled {
		return 0
	}
	return float64(q.Throttled-earlier.Throttled) / float64(q.Periods-earlier.Periods)
}

// readQuota returns the limit of the nearest cgroup that has one. The search also covers a container, which may see its
// own cgroup as the root of the mount, under the path that it has on the host.
func readQuota(root fs.FS) Quota {
	mount, group := locate(readFile(root, "proc/self/cgroup"))
	if mount == "" {
		return Quota{}
	}
	for {
		dir := path.Join(mount, group)
		if cores := readLimit(root, dir); cores > 0 {
			stat := readFile(root, dir+"/cpu.stat")
			return Quota{Cores: cores, Periods: counter(stat, "nr_periods"), Throttled: counter(stat, "nr_throttled")}
		}
		if group == "/" {
			return Quota{}
		}
		group = path.Dir(group)
	}
}

// locate finds the CPU controller in the text of /proc/self/cgroup. If both versions are mounted, version 1 has it.
func locate(text string) (mount, group string) {
	for line := range strings.Lines(text) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case len(fields) < 3:
		case slices.Contains(strings.Split(fields[1], ","), "cpu"):
			return "sys/fs/cgroup/cpu", path.Clean("/" + fields[2])
		case fields[0] == "0":
			mount, group = "sys/fs/cgroup", path.Clean("/"+fields[2])
		}
	}
	return mount, group
}

// readLimit returns the cores that a cgroup may use, or 0.
func readLimit(root fs.FS, dir string) float64 {
	text := readFile(root, dir+"/cpu.max")
	if text == "" {
		text = readFile(root, dir+"/cpu.cfs_quota_us") + " " + readFile(root, dir+"/cpu.cfs_period_us")
	}
	fields := strings.Fields(text)
	if len(fields) != 2 {
		return 0
	}
	quota, quotaErr := strconv.ParseUint(fields[0], 10, 64) // "max" or -1 if there is none
	period, periodErr := strconv.ParseUint(fields[1], 10, 64)
	if quotaErr != nil || periodErr != nil || period == 0 {
		return 0
	}
	return float64(quota) / float64(period)
}

func counter(stat, name string) uint64 {
	for line := range strings.Lines(stat) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			n, _ := strconv.ParseUint(strings.TrimSpace(value), 10, 64) // 0 if it is invalid
			return n
		}
	}
	return 0
}

// readFile returns "" for a file that cannot be read.
func readFile(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return string(text)
}
