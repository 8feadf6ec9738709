// SPDX-License-Identifier: Apache-2.0

package threenodes

import (
	"strconv"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// Count is how many nodes there are. They are numbered from 0.
const Count = 3

// Cookie is the secret of the nodes.
const Cookie = "a-secret-of-this-test"

// Nodes are the processes.
type Nodes struct {
	// EPMDPort is the port of their port mapper.
	EPMDPort string

	t       testing.TB
	cluster *harness.Cluster
}

// Start starts the program three times, and returns when all are ready. env is added to the environment.
func Start(t testing.TB, program string, env ...string) *Nodes {
	t.Helper()
	c, err := harness.New(t).NewCluster(harness.Cmd(program).WithEnv(env...), Count, Cookie)
	harness.Check(t, err)
	harness.Check(t, c.Up(t.Context()))
	return &Nodes{EPMDPort: strconv.Itoa(c.EPMDPort), t: t, cluster: c}
}

// Run starts a node that does not run.
func (n *Nodes) Run(i int) {
	n.t.Helper()
	harness.Check(n.t, n.cluster.Nodes[i].Start(n.cluster.Command))
}

// Ready waits until each node says that it may get work.
func (n *Nodes) Ready() {
	n.t.Helper()
	harness.Check(n.t, n.cluster.Ready(n.t.Context()))
}

// URL returns the address of a path on a node.
func (n *Nodes) URL(i int, path string) string { return n.cluster.Nodes[i].URL(path) }

// Do sends a request to a node, once, and reads its answer; 0: there was none. It may be called from any goroutine.
func (n *Nodes) Do(i int, method, path string, into any) (status int) {
	status, _ = n.cluster.Nodes[i].Do(method, path, into)
	return status
}

// Kill ends a node by SIGKILL.
func (n *Nodes) Kill(i int) { n.cluster.Nodes[i].Kill() }

// Stop ends a node by SIGTERM, and gives what its program ends with.
func (n *Nodes) Stop(i int) error { return n.cluster.Nodes[i].Stop(syscall.SIGTERM, harness.Timeout) }
