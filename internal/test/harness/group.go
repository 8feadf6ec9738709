// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/freeport"
)

// maxHistory is the number of processes from which on a group forgets those that were stopped, with their logs.
const maxHistory = 32

// Group owns processes, their quotas, ports and a temporary directory.
type Group struct {
	Dir  string // absolute
	Keep bool   // Close leaves Dir in place

	mu        sync.Mutex
	processes []*Process
	quotas    []*Quota
	portLocks []io.Closer
}

// NewGroup returns an empty group, whose directory has the name as a prefix. The caller must close it.
func NewGroup(name string) (*Group, error) {
	dir, err := os.MkdirTemp("", name)
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	return &Group{Dir: dir}, err
}

// Close kills the processes, releases the ports and removes the quotas and the directory.
func (g *Group) Close() (err error) {
	g.KillAll()
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, lock := range g.portLocks {
		lock.Close()
	}
	for _, q := range g.quotas {
		err = errors.Join(err, q.Remove())
	}
	g.quotas = nil
	if g.Keep {
		return err
	}
	return errors.Join(err, os.RemoveAll(g.Dir))
}

// Port reserves a loopback port until Close. It panics if none is free.
func (g *Group) Port() int {
	port, lock, err := freeport.Reserve()
	if err != nil {
		panic(err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.portLocks = append(g.portLocks, lock)
	return port
}

// Start starts a process that runs at most until Close.
func (g *Group) Start(c Command) (*Process, error) {
	p, err := c.Start()
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	oldest := slices.IndexFunc(g.processes, func(p *Process) bool { return !p.Running() && p.expected.Load() })
	if oldest >= 0 && len(g.processes) >= maxHistory {
		g.processes = slices.Delete(g.processes, oldest, oldest+1)
	}
	g.processes = append(g.processes, p)
	return p, nil
}

func (g *Group) all() []*Process {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.processes)
}

// Running returns the processes that have not exited.
func (g *Group) Running() []*Process {
	return slices.DeleteFunc(g.all(), func(p *Process) bool { return !p.Running() })
}

// KillAll kills the processes concurrently, and waits for them.
func (g *Group) KillAll() {
	var kills sync.WaitGroup
	for _, p := range g.all() {
		kills.Go(p.Kill)
	}
	kills.Wait()
}

// Crashed returns an error if a process has exited without a call of AllowExit, Kill, Stop or Wait.
func (g *Group) Crashed() (err error) {
	for _, p := range g.all() {
		if !p.Running() && !p.expected.Load() {
			err = errors.Join(err, p.explain(fmt.Errorf("exited unexpectedly: %v", p.State())))
		}
	}
	return err
}

// Logs returns the last lines of each log, to append to an error message.
func (g *Group) Logs(lines int) (text string) {
	for _, p := range g.all() {
		text += p.tail(lines)
	}
	return text
}

// Await polls until check returns nil. It fails if a process crashes, ctx is done or Timeout passes.
func (g *Group) Await(ctx context.Context, what string, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	for began := time.Now(); ; {
		err := check(ctx)
		if crash := g.Crashed(); err == nil || crash != nil {
			return crash
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w: %w", what, ctx.Err(), err)
		case <-time.After(min(5*time.Millisecond+time.Since(began)/100, 50*time.Millisecond)):
		}
	}
}

// Logged returns a check for Await that the log of a process matches a regular expression.
func Logged(p *Process, pattern string) func(context.Context) error {
	want := regexp.MustCompile(pattern)
	return func(context.Context) error {
		if !want.MatchString(p.Log()) {
			return fmt.Errorf("%s has not printed it", p.Command.Name)
		}
		return nil
	}
}

// Listens returns a check for Await that connects to a loopback port.
func Listens(port int) func(context.Context) error {
	return func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", fmt.Sprint("127.0.0.1:", port))
		if err == nil {
			conn.Close()
		}
		return err
	}
}
