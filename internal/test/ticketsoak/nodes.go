// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/test/firewall"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

// The first nodeCount nodes get the requests. The fault "grow" adds nodes up to grownNodes.
const nodeCount, grownNodes, maxNodes = 3, 7, 20

func name(node int) string { return string(rune('a' + node)) }

// nodes are the processes of the shop.
type nodes struct {
	*harness.Cluster
	partitions bool
	store      *store // nil for the embedded database
	shards     int    // of each kind, as last asked for
}

func newNodes(g *harness.Group, program string, c config) (*nodes, error) {
	command := harness.Cmd(program).WithEnv("TICKETS_HOLD=" + c.hold.String())
	if c.needsFirewall() {
		if err := firewall.SetUp(); err != nil {
			return nil, err
		}
	}
	cluster, err := g.NewCluster(command, nodeCount, rand.Text())
	for len(cluster.Nodes) < c.nodes {
		cluster.Add()
	}
	cluster.Client.Timeout = time.Second
	return &nodes{Cluster: cluster, shards: 64, partitions: c.needsFirewall()}, err
}

func (n *nodes) logFile(node int) string { return filepath.Join(n.Dir, name(node)+".log") }

func (n *nodes) start(i int) error {
	command := n.Command
	command.LogFile = n.logFile(i)
	if n.store != nil {
		command = command.WithEnv("BANYAN_POSTGRES=" + sqlserver.URL("postgres", n.store.ports...))
	}
	if n.partitions {
		command.User = &harness.User{GID: firewall.FirstGroup + i}
	}
	return n.Nodes[i].Start(command)
}

func (n *nodes) inject(fault string, i int) error {
	if err := n.Crashed(); err != nil {
		return err
	}
	switch fault {
	case "kill":
		n.Nodes[i].Kill()
	case "killall":
		n.KillAll()
	case "pause":
		n.Nodes[i].Signal(syscall.SIGSTOP)
	case "partition":
		return firewall.Partition(i, n.Nodes[i].Port)
	case "drain":
		return n.Nodes[i].Stop(syscall.SIGTERM, time.Minute)
	case "grow":
		if len(n.Nodes) < grownNodes {
			n.Add()
		}
	case "reshard":
		n.reshard()
	case "replace":
		n.KillAll()
		for _, node := range n.Nodes {
			node.Name = strings.Replace(node.Name, "@", "x@", 1)
		}
	default:
		return n.store.inject(fault, i)
	}
	return nil
}

// reshard asks for twice as many shards, up to 512, and does not wait: the next faults hit the splits.
func (n *nodes) reshard() {
	n.shards = min(2*n.shards, 512)
	out, _ := n.awaitShards(context.Background(), time.Second) // it is refused while an earlier one is under way
	log.Printf("reshard shards=%d: %s", n.shards, out)
}

// awaitShards runs "banyan entity reshard" for all kinds, and returns the last line for each.
func (n *nodes) awaitShards(ctx context.Context, limit time.Duration) (report string, err error) {
	for _, kind := range []string{"event", "wallet"} {
		out, failed := exec.CommandContext(ctx, filepath.Join(n.Dir, "banyan"), "entity", "reshard", kind, strconv.Itoa(n.shards),
			"--node", n.Nodes[0].Name, "--cookie-file", n.CookieFile, "--epmd-port", strconv.Itoa(n.EPMDPort),
			"--timeout", limit.String()).Output()
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		report, err = report+lines[len(lines)-1]+"; ", errors.Join(err, failed)
	}
	return report, err
}

// restore undoes any fault, and waits until all nodes are ready.
func (n *nodes) restore(ctx context.Context) error {
	err := n.Crashed()
	if err == nil && n.partitions {
		err = firewall.Heal()
	}
	if err == nil && n.store != nil {
		err = n.store.restore()
	}
	for i, p := range n.Nodes {
		switch {
		case err != nil:
		case !p.Running():
			err = n.start(i)
		default:
			p.Signal(syscall.SIGCONT)
		}
	}
	if err != nil {
		return err
	}
	return n.Ready(ctx)
}
