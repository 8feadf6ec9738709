// SPDX-License-Identifier: Apache-2.0

//go:build linux

package cluster_test

import (
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestBootOnSeveralMachines runs a program of docs/basics.md on hosts that share only a network and a cookie. Each node
// joins through its predecessor, and asks for a worker on another node.
func TestBootOnSeveralMachines(t *testing.T) {
	needs.Time(t)
	hosts := newNamespaces(t, 3)
	program := harness.Build(t, "../examples/basics/7-supervise")
	group := harness.New(t)
	start := func(i int, args ...string) *harness.Process {
		home := t.TempDir()
		harness.Check(t, os.WriteFile(filepath.Join(home, ".erlang.cookie"), []byte("the cookie of all hosts"), 0o400))
		args = append([]string{"netns", "exec", hosts.ns(i), program, "-node", hosts.node(i)}, args...)
		command := harness.Cmd("ip", args...).WithEnv("HOME="+home, "XDG_CACHE_HOME="+home)
		command.Name = hosts.node(i)
		p, err := group.Start(command)
		harness.Check(t, err)
		return p
	}
	expect := func(p *harness.Process, text string) {
		t.Helper()
		harness.Check(t, group.Await(t.Context(), text, harness.Logged(p, regexp.QuoteMeta(text))))
	}

	first := start(1)
	expect(first, "started a worker for "+hosts.node(1))
	second := start(2, "-join", hosts.host(1))
	expect(first, "started a worker for "+hosts.node(2))

	// The host vanishes without closing its connections.
	hosts.silence(1)
	expect(second, "started a worker for "+hosts.node(2))

	third := start(3, "-join", hosts.host(2))
	expect(second, "started a worker for "+hosts.node(3))
	harness.Check(t, third.Stop(syscall.SIGTERM, harness.Timeout))
}
