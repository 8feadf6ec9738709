// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/freeport"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

// The first nodeCount nodes get the requests. The fault "grow" adds nodes up to grownNodes.
const nodeCount, grownNodes, maxNodes = 3, 7, 20

func name(node int) string { return string(rune('a' + node)) }

func (n *nodes) fullName(node int) string {
	return name(node) + strings.Repeat("x", n.replaced) + "@127.0.0.1"
}

// nodes are the processes of the shop.
type nodes struct {
	program, dir string
	hold         time.Duration
	partitions   bool
	store        *store            // nil for the embedded database
	replaced     int               // how often all nodes got new names
	shards       int               // of each kind, as last asked for
	ports        [maxNodes + 1]int // for HTTP, and last for the port mapper
	locks        []io.Closer       // reserve the ports
	addrs        [maxNodes]string
	procs        []*process // nil: it was stopped on purpose
}

type process struct {
	*exec.Cmd
	exited chan struct{}
	err    error // valid once exited is closed
}

func newNodes(program, dir string, c config) (*nodes, error) {
	n := &nodes{program: program, dir: dir, hold: c.hold, shards: 64, procs: make([]*process, max(c.nodes, nodeCount)),
		partitions: c.needsFirewall()}
	if n.partitions {
		if err := setUpNetwork(); err != nil {
			return nil, err
		}
	}
	for i := range n.ports {
		port, lock, err := freeport.Reserve()
		if err != nil {
			return nil, err
		}
		n.ports[i], n.locks = port, append(n.locks, lock)
	}
	for i := range n.addrs {
		n.addrs[i] = fmt.Sprint("127.0.0.1:", n.ports[i])
	}
	return n, os.WriteFile(n.cookieFile(), []byte(rand.Text()), 0o600)
}

func (n *nodes) cookieFile() string      { return filepath.Join(n.dir, "cookie") }
func (n *nodes) logFile(node int) string { return filepath.Join(n.dir, name(node)+".log") }

func (n *nodes) start(i int) error {
	out, err := os.OpenFile(n.logFile(i), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := exec.Command(n.program, "-node", n.fullName(i), "-nodes", n.fullName(0)+","+n.fullName(1)+","+n.fullName(2),
		"-http", n.addrs[i], "-meet", filepath.Join(n.dir, "meet"), "-data", filepath.Join(n.dir, "data"),
		"-cookie-file", n.cookieFile(), "-epmd", strconv.Itoa(n.ports[maxNodes]))
	cmd.Env = append(os.Environ(), "TICKETS_HOLD="+n.hold.String())
	if n.store != nil {
		cmd.Env = append(cmd.Env, "BANYAN_POSTGRES="+sqlserver.URL("postgres", n.store.ports...))
	}
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if n.partitions {
		cmd.SysProcAttr.Credential = &syscall.Credential{Gid: uint32(firstGroup + i)}
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	p := &process{Cmd: cmd, exited: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	n.procs[i] = p
	return nil
}

func (n *nodes) kill(i int) {
	if p := n.procs[i]; p != nil {
		_ = p.Process.Kill() // it may have exited
		<-p.exited
		n.procs[i] = nil
	}
}

func (n *nodes) killAll() {
	for i := range n.procs {
		n.kill(i)
	}
}

func (n *nodes) close() {
	n.killAll()
	if n.store != nil {
		_ = n.store.site.Close()
	}
	for _, lock := range n.locks {
		_ = lock.Close()
	}
}

func (n *nodes) inject(fault string, i int) error {
	if err := n.crashed(); err != nil {
		return err
	}
	switch fault {
	case "kill":
		n.kill(i)
	case "killall":
		n.killAll()
	case "pause":
		return n.procs[i].Process.Signal(syscall.SIGSTOP)
	case "partition":
		return partition(i, n.ports[i])
	case "drain":
		return n.drain(i)
	case "grow":
		if len(n.procs) < grownNodes {
			n.procs = append(n.procs, nil)
		}
	case "reshard":
		n.reshard()
	case "replace":
		n.killAll()
		n.replaced++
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
		out, failed := exec.CommandContext(ctx, filepath.Join(n.dir, "banyan"), "entity", "reshard", kind, strconv.Itoa(n.shards),
			"--node", n.fullName(0), "--cookie-file", n.cookieFile(), "--epmd-port", strconv.Itoa(n.ports[maxNodes]),
			"--timeout", limit.String()).Output()
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		report, err = report+lines[len(lines)-1]+"; ", errors.Join(err, failed)
	}
	return report, err
}

func (n *nodes) drain(i int) error {
	p := n.procs[i]
	if err := p.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.exited:
	case <-time.After(time.Minute):
		return fmt.Errorf("node %s still runs a minute after SIGTERM", name(i))
	}
	if n.procs[i] = nil; p.err != nil {
		return fmt.Errorf("drain node %s: %w", name(i), p.err)
	}
	return nil
}

// crashed returns an error if a node has exited on its own.
func (n *nodes) crashed() error {
	for i, p := range n.procs {
		if p == nil {
			continue
		}
		select {
		case <-p.exited:
			return fmt.Errorf("node %s exited unexpectedly: %v", name(i), p.ProcessState)
		default:
		}
	}
	return nil
}

// restore undoes any fault, and waits until all nodes are ready.
func (n *nodes) restore(ctx context.Context) error {
	err := n.crashed()
	if err == nil && n.partitions {
		err = heal()
	}
	if err == nil && n.store != nil {
		err = n.store.restore()
	}
	for i, p := range n.procs {
		switch {
		case err != nil:
		case p == nil:
			err = n.start(i)
		default:
			err = p.Process.Signal(syscall.SIGCONT)
		}
	}
	if err != nil {
		return err
	}
	client := &http.Client{Timeout: time.Second}
	defer client.CloseIdleConnections()
	var crash error
	err = eventually(ctx, 50*time.Millisecond, func() error {
		if crash = n.crashed(); crash != nil {
			return nil
		}
		for i, addr := range n.addrs[:len(n.procs)] {
			if r := send(ctx, client, addr, "GET /health/ready", ""); r.status != http.StatusOK {
				return fmt.Errorf("node %s is not ready: %v", name(i), r)
			}
		}
		return nil
	})
	if crash != nil {
		return crash
	}
	return err
}
