// SPDX-License-Identifier: Apache-2.0

//go:build linux

package ordersoak

import (
	"context"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/firewall"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

const nodeCount = 3

// Isolate reports whether the test runs in a network namespace of its own. If not, it has run the test again in one.
func Isolate(t *testing.T) bool {
	needs.Root(t)
	needs.Program(t, "nftables", "nft")
	if firewall.Isolated() {
		harness.Check(t, firewall.SetUp())
		return true
	}
	args := []string{"-test.run=^" + t.Name() + "$", "-test.v", "-test.timeout=0", "-orders.for=" + duration.String()}
	harness.Check(t, firewall.RunIsolated(t.Context(), args))
	return false
}

type nodes struct {
	*harness.Cluster
	t        *testing.T
	bankPort int
}

func startNodes(t *testing.T, bankPort int, env []string) nodes {
	program, err := os.Executable()
	harness.Check(t, err)
	cluster, err := harness.New(t).NewCluster(harness.Cmd(program).WithEnv(env...), nodeCount, "a-secret-of-this-soak")
	harness.Check(t, err)
	cluster.Client.Timeout = 3 * time.Second // the node may be paused
	n := nodes{cluster, t, bankPort}
	for i := range nodeCount {
		n.start(i)
	}
	harness.Check(t, n.Ready(t.Context()))
	return n
}

func (n nodes) start(i int) {
	command := n.Command
	command.User = &harness.User{GID: firewall.FirstGroup + i}
	harness.Check(n.t, n.Nodes[i].Start(command))
}

// faults has five elements, so that each fault comes to each node in turn.
var faults = []string{"kill", "pause", "partition", "drain", "partition"}

// inject causes a fault, and returns when all nodes are ready again. The fault ends before or after the failover.
func (n nodes) inject(ctx context.Context, fault string, i int) {
	node, length := n.Nodes[i], time.Second+rand.N(10*time.Second)
	switch fault {
	case "kill":
		node.Kill()
		pause(ctx, length)
		n.start(i)
	case "drain":
		harness.Check(n.t, node.Stop(syscall.SIGTERM, harness.Timeout))
		n.start(i)
	case "pause":
		node.Signal(syscall.SIGSTOP)
		pause(ctx, length)
		node.Signal(syscall.SIGCONT)
	case "partition": // its steps still reach the bank
		harness.Check(n.t, firewall.Partition(i, node.Port, n.bankPort))
		pause(ctx, length)
		harness.Check(n.t, firewall.Heal())
	}
	harness.Check(n.t, n.Ready(n.t.Context()))
}
