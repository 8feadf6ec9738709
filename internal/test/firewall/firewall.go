// SPDX-License-Identifier: Apache-2.0

//go:build linux

package firewall

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// FirstGroup is the group ID of node 0. All nodes share the loopback interface, so the firewall tells them apart by the
// groups of their processes.
const FirstGroup = 3001

const outerNetwork = "SOAK_OUTER_NETWORK"

// Isolated reports whether this process runs in a network namespace that RunIsolated created for it.
func Isolated() bool {
	own, err := os.Readlink("/proc/self/ns/net")
	outer := os.Getenv(outerNetwork)
	return err == nil && outer != "" && own != outer
}

// RunIsolated runs this program again in a new network namespace.
func RunIsolated(ctx context.Context, args []string) error {
	outer, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Env = append(os.Environ(), outerNetwork+"="+outer)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("create a network namespace: %w: run as root", err)
	}
	return cmd.Wait()
}

// SetUp prepares the new namespace.
func SetUp() error {
	return errors.Join(
		network("ip", "link", "set", "lo", "up"),
		network("nft", "add table inet soak; add chain inet soak out { type filter hook output priority 0; }"))
}

// Partition drops all that a node sends, except its HTTP responses and what goes to the reachable ports.
func Partition(node, httpPort int, reachable ...int) error {
	rule := fmt.Sprintf("add rule inet soak out meta skgid %d", FirstGroup+node)
	for _, port := range reachable {
		if err := network("nft", fmt.Sprintf("%s tcp dport %d accept", rule, port)); err != nil {
			return err
		}
	}
	return network("nft", fmt.Sprintf("%s tcp sport != %d drop; %[1]s meta l4proto udp drop", rule, httpPort))
}

// Heal removes all rules.
func Heal() error { return network("nft", "flush chain inet soak out") }

// network runs a command that changes the network.
func network(program string, args ...string) error {
	if !Isolated() {
		return fmt.Errorf("refusing to run %s outside the network namespace of the soak", program)
	}
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", program, args, err, out)
	}
	return nil
}

// LosePackets drops all that one node sends to the database, and a fifth of the other packets to and from it.
func LosePackets(node int, ports []int) error {
	set := "{" + strings.ReplaceAll(strings.Trim(fmt.Sprint(ports), "[]"), " ", ",") + "}"
	return network("nft", fmt.Sprintf("%s meta skgid %d tcp dport %s drop; %[1]s tcp dport %[3]s %s; %[1]s tcp sport %[3]s %[4]s",
		"add rule inet soak out", FirstGroup+node, set, "numgen random mod 5 == 0 drop"))
}
