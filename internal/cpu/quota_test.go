// SPDX-License-Identifier: Apache-2.0

package cpu

import (
	"testing"
	"testing/fstest"
)

const stat = "usage_usec 900\nnr_periods 40\nnr_throttled 30\nthrottled_usec 700\n"

func rootWith(files map[string]string) fstest.MapFS {
	root := fstest.MapFS{}
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return root
}

func TestReadQuota(t *testing.T) {
	quarter := Quota{Cores: 0.25, Periods: 40, Throttled: 30}
	for name, c := range map[string]struct {
		files map[string]string
		want  Quota
	}{
		"not Linux": {},
		"version 2 in a namespace": {want: quarter, files: map[string]string{
			"proc/self/cgroup":       "0::/\n",
			"sys/fs/cgroup/cpu.max":  "25000 100000\n",
			"sys/fs/cgroup/cpu.stat": stat,
		}},
		"version 2, limit of the parent": {want: quarter, files: map[string]string{
			"proc/self/cgroup":              "0::/pod/app\n",
			"sys/fs/cgroup/pod/app/cpu.max": "max 100000\n",
			"sys/fs/cgroup/pod/cpu.max":     "25000 100000\n",
			"sys/fs/cgroup/pod/cpu.stat":    stat,
		}},
		"version 1 without a namespace": {want: quarter, files: map[string]string{
			"proc/self/cgroup":                    "5:cpuset:/\n4:cpu,cpuacct:/docker/abc\n0::/\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":  "25000\n",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/cpu/cpu.stat":          stat,
		}},
		"version 1 without a limit": {files: map[string]string{
			"proc/self/cgroup":                    "4:cpu:/\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us":  "-1\n",
			"sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
		}},
	} {
		if got := readQuota(rootWith(c.files)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func FuzzReadQuota(f *testing.F) {
	f.Add("0::/../a\n", "25000 100000\n", stat)
	f.Fuzz(func(t *testing.T, groups, limit, stat string) {
		q := readQuota(rootWith(map[string]string{
			"proc/self/cgroup":       groups,
			"sys/fs/cgroup/cpu.max":  limit,
			"sys/fs/cgroup/cpu.stat": stat,
		}))
		if !(q.Cores >= 0) {
			t.Errorf("%v cores", q.Cores)
		}
	})
}

func TestThrottlingCountsOnlyWhatIsRecent(t *testing.T) {
	var throttling Throttling
	for _, step := range []struct {
		quota Quota
		want  string
	}{
		{Quota{0.25, 100, 100}, ""},
		{Quota{0.25, 110, 108}, "it is throttled by its CPU limit of 0.25 cores, in 80 % of the periods"},
		{Quota{0.25, 120, 109}, ""},
		{Quota{}, ""},
	} {
		if got := throttling.describe(step.quota); got != step.want {
			t.Errorf("%+v: got %q, want %q", step.quota, got, step.want)
		}
	}
}
