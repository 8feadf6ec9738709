// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/freeport"
)

const (
	replicas     = 3 // copies of the data on each side
	startTimeout = 2 * time.Minute
	pollInterval = 50 * time.Millisecond
)

// A deployment owns the temporary directory, the ports and the server processes of one side for one round.
type deployment struct {
	dir         string
	addrs       []string // of the HTTP servers
	databaseURL string   // of the PostgreSQL primary, if there is one
	env         []string // added to the environment of the HTTP servers
	processes   []*process
	portLocks   []io.Closer
}

func newDeployment(side string) (*deployment, error) {
	dir, err := os.MkdirTemp("", "bench-"+side+"-")
	if err != nil {
		return nil, err
	}
	dir, err = filepath.Abs(dir) // the servers run in another working directory
	return &deployment{dir: dir}, err
}

// close stops all processes and removes the directory.
func (d *deployment) close() error {
	stopAll(d.processes...)
	for _, lock := range d.portLocks {
		lock.Close()
	}
	return os.RemoveAll(d.dir)
}

// reservePort returns a free loopback port.
func (d *deployment) reservePort() (int, error) {
	port, lock, err := freeport.Reserve()
	if err == nil {
		d.portLocks = append(d.portLocks, lock)
	}
	return port, err
}

// start starts a server that runs until close.
func (d *deployment) start(c command) error {
	p, err := startProcess(d.dir, c)
	if err == nil {
		d.processes = append(d.processes, p)
	}
	return err
}

// run runs a program to completion.
func (d *deployment) run(ctx context.Context, c command) error {
	p, err := startProcess(d.dir, c)
	if err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		stopAll(p)
		return ctx.Err()
	case <-p.exited:
	}
	if !p.cmd.ProcessState.Success() {
		return fmt.Errorf("%s: %v%s", c.name, p.cmd.ProcessState, p.logTail())
	}
	return nil
}

// startHTTPServer starts this executable with the given arguments and an -http flag for a free port.
func (d *deployment) startHTTPServer(name string, env []string, args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	port, err := d.reservePort()
	if err != nil {
		return err
	}
	addr := fmt.Sprint("127.0.0.1:", port)
	d.addrs = append(d.addrs, addr)
	args = slices.Concat(args, []string{"-http", addr})
	env = slices.Concat(env, d.env)
	return d.start(command{name: name, path: self, args: args, env: env, stopSignal: syscall.SIGKILL})
}

// waitReady waits until every HTTP server passes its readiness check.
func (d *deployment) waitReady(ctx context.Context) error {
	return d.waitFor(ctx, "the HTTP servers", func(ctx context.Context) error {
		for _, addr := range d.addrs {
			if _, err := control(ctx, http.MethodGet, addr, "/health/ready"); err != nil {
				return err
			}
		}
		return nil
	})
}

// waitFor polls check until it returns nil. It fails if a server exits or startTimeout passes.
func (d *deployment) waitFor(ctx context.Context, what string, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if err := d.checkRunning(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w: %w", what, ctx.Err(), err)
		case <-time.After(pollInterval):
		}
	}
}

// checkRunning returns an error if a server has exited.
func (d *deployment) checkRunning() error {
	var errs []error
	for _, p := range d.processes {
		select {
		case <-p.exited:
			errs = append(errs, fmt.Errorf("%s exited unexpectedly: %v", p.name, p.cmd.ProcessState))
		default:
		}
	}
	return errors.Join(errs...)
}

// cpuTime returns the CPU time used so far by the servers and their children, or 0 if the system does not report it.
func (d *deployment) cpuTime() time.Duration { return treeCPUTime(d.pids()) }

func (d *deployment) pids() (pids []int) {
	for _, p := range d.processes {
		pids = append(pids, p.cmd.Process.Pid)
	}
	return pids
}

// logTails returns the last log lines of every server, to append to an error message.
func (d *deployment) logTails() string {
	var tails strings.Builder
	for _, p := range d.processes {
		tails.WriteString(p.logTail())
	}
	return tails.String()
}

// control sends a request that is not part of the load, and returns the body of a successful reply.
func control(ctx context.Context, method, addr, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, req.URL, resp.Status, strings.TrimSpace(string(body)))
	}
	return body, err
}
