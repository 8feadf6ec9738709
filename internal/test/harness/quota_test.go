// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// These tests use a plain directory as the mount, so they check what is written and not what the kernel makes of it.

func TestQuotaVersion1(t *testing.T) {
	root := t.TempDir()
	Check(t, os.Mkdir(filepath.Join(root, "cpu"), 0o755))
	q, err := Cgroups{Root: root}.NewQuota(42)
	Check(t, err)
	wantFile(t, root, "cpu/banyan-test-42/cgroup.procs", "42")

	Check(t, q.Limit(0.25))
	wantFile(t, root, "cpu/banyan-test-42/cpu.cfs_period_us", "100000")
	wantFile(t, root, "cpu/banyan-test-42/cpu.cfs_quota_us", "25000")

	Check(t, q.Lift())
	wantFile(t, root, "cpu/banyan-test-42/cpu.cfs_quota_us", "-1")
}

func TestQuotaVersion2(t *testing.T) {
	root := unifiedRoot(t, "cpuset memory\n")
	q, err := Cgroups{Root: root, Period: 20 * time.Millisecond}.NewQuota(42)
	Check(t, err)
	wantFile(t, root, "cgroup.subtree_control", "+cpu")
	wantFile(t, root, "banyan-test-42/cgroup.procs", "42")

	Check(t, q.Add(43))
	wantFile(t, root, "banyan-test-42/cgroup.procs", "43")

	Check(t, q.Limit(0.1))
	wantFile(t, root, "banyan-test-42/cpu.max", "2000 20000")

	Check(t, q.Lift())
	wantFile(t, root, "banyan-test-42/cpu.max", "max")
}

func TestQuotaLeavesAnEnabledControllerAlone(t *testing.T) {
	root := unifiedRoot(t, "cpu memory\n")
	_, err := Cgroups{Root: root}.NewQuota(42)
	Check(t, err)
	wantFile(t, root, "cgroup.subtree_control", "cpu memory\n")
}

// unifiedRoot returns a directory that looks like a version 2 mount with the given controllers enabled.
func unifiedRoot(t *testing.T, enabled string) string {
	root := t.TempDir()
	Check(t, os.WriteFile(filepath.Join(root, "cgroup.controllers"), []byte("cpuset cpu memory\n"), 0o644))
	Check(t, os.WriteFile(filepath.Join(root, "cgroup.subtree_control"), []byte(enabled), 0o644))
	return root
}

func wantFile(t *testing.T, root, path, want string) {
	t.Helper()
	got, err := os.ReadFile(filepath.Join(root, path))
	Check(t, err)
	if string(got) != want {
		t.Errorf("%s has %q, want %q", path, got, want)
	}
}
