// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// All nodes share the loopback interface, so the firewall tells them apart by the group ID of their processes.
const firstGroup = 3001

const outerNetwork = "TICKETSOAK_OUTER_NETWORK"

// isolated reports whether this process runs in a network namespace that runIsolated created for it.
func isolated() bool {
	own, err := os.Readlink("/proc/self/ns/net")
	outer := os.Getenv(outerNetwork)
	return err == nil && outer != "" && own != outer
}

// runIsolated runs this command again in a new network namespace.
func runIsolated(ctx context.Context) error {
	outer, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), outerNetwork+"="+outer)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("create a network namespace: %w: run as root, or omit partition from -faults", err)
	}
	return cmd.Wait()
}

func setUpNetwork() error {
	return errors.Join(
		network("ip", "link", "set", "lo", "up"),
		network("nft", "add table inet soak; add chain inet soak out { type filter hook output priority 0; }"))
}

// partition drops all that a node sends, except its HTTP responses.
func partition(node, httpPort int) error {
	rule := fmt.Sprintf("add rule inet soak out meta skgid %d", firstGroup+node)
	return network("nft", fmt.Sprintf("%s tcp sport != %d drop; %[1]s meta l4proto udp drop", rule, httpPort))
}

func heal() error { return network("nft", "flush chain inet soak out") }

// network runs a command that changes the network.
func network(program string, args ...string) error {
	if !isolated() {
		return fmt.Errorf("refusing to run %s outside the network namespace of the soak", program)
	}
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", program, args, err, out)
	}
	return nil
}

// losePackets drops all that one node sends to the database, and a fifth of the other packets to and from it.
func losePackets(node int, ports []int) error {
	set := "{" + strings.ReplaceAll(strings.Trim(fmt.Sprint(ports), "[]"), " ", ",") + "}"
	return network("nft", fmt.Sprintf("%s meta skgid %d tcp dport %s drop; %[1]s tcp dport %[3]s %s; %[1]s tcp sport %[3]s %[4]s",
		"add rule inet soak out", firstGroup+node, set, "numgen random mod 5 == 0 drop"))
}
