// SPDX-License-Identifier: Apache-2.0

package elixirtest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/threenodes"
)

// TestElixirClient runs the ExUnit tests of contrib/elixir that leave the nodes alone.
func TestElixirClient(t *testing.T) { mixTest(t, "--exclude", "faults") }

// TestElixirClientWithFaults runs those that stop, kill and pause nodes.
func TestElixirClientWithFaults(t *testing.T) {
	needs.Signals(t)
	mixTest(t, "--only", "faults")
}

func mixTest(t *testing.T, args ...string) {
	needs.Time(t)
	elixir := needs.Elixir(t)
	dir := t.TempDir()
	node := harness.Self().WithEnv("COUNTERS_NODE=1", "BANYAN_ERLANG=hidden")
	c, err := harness.New(t).NewCluster(node, 3, threenodes.Cookie)
	harness.Check(t, err)
	harness.Check(t, c.Up(t.Context()))

	cmd := harness.Cmd(elixir, append([]string{"--name", "client@127.0.0.1", "--cookie", threenodes.Cookie,
		"--erl", "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}", "-S", "mix", "test"}, args...)...)
	cmd.Dir = "../../../contrib/elixir"
	mix := harness.Start(t, cmd.WithEnv("HOME="+dir, "MIX_BUILD_ROOT="+dir, "LC_ALL=C.UTF-8", fmt.Sprint("ERL_EPMD_PORT=", c.EPMDPort),
		"BANYAN_TEST_NODES=a@127.0.0.1,b@127.0.0.1,c@127.0.0.1", "BANYAN_TEST_DIR="+dir))
	for {
		line, err := mix.Line(5 * harness.Timeout)
		if err != nil {
			break // Wait says why
		}
		if command, ok := strings.CutPrefix(line, "command: "); ok {
			obey(t, c, strings.SplitN(command, " ", 3))
		} else if line != "" {
			t.Log(line)
		}
	}
	harness.Check(t, mix.Wait(harness.Timeout))
}

// obey runs a command of Cluster.command/2: a verb, a node, and a file to create afterwards.
func obey(t *testing.T, c *harness.Cluster, command []string) {
	n := c.Nodes[slices.IndexFunc(c.Nodes, func(n *harness.Node) bool { return n.Name == command[1] })]
	switch command[0] {
	case "stop":
		harness.Check(t, n.Stop(syscall.SIGTERM, harness.Timeout))
	case "kill":
		n.Kill()
	case "start":
		harness.Check(t, c.Up(t.Context()))
	case "pause":
		n.Pause()
	case "continue":
		n.Resume()
		harness.Check(t, c.Ready(t.Context()))
	}
	harness.Check(t, os.WriteFile(command[2], nil, 0o600))
}
