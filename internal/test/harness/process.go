// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Timeout ends a wait that will not succeed. It is not a bound on how long anything may take.
const Timeout = 2 * time.Minute

// Command describes a process.
type Command struct {
	Name  string   // for messages; by default the base name of the program
	Args  []string // the program and its arguments
	Dir   string
	Env   []string // added to the inherited environment
	Unset []string // prefixes of variables that are not inherited
	User  *User    // only on Linux; nil for the current user
	// Abort replaces SIGKILL for a server that must stop its own children.
	Abort syscall.Signal

	Log     io.Writer // gets a copy of the log, one line per Write
	LogFile string    // likewise; it is appended to
	// Consume sees each line of standard output. If it returns true, the line is not logged or queued for Line.
	Consume func(line string) bool
}

// User is a user and a group.
type User struct{ UID, GID int }

// LookupUser returns the named user with its primary group.
func LookupUser(name string) (*User, error) {
	u, err := user.Lookup(name)
	if err != nil {
		return nil, err
	}
	uid, uidErr := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	return &User{uid, gid}, errors.Join(uidErr, gidErr)
}

// Cmd returns a command for a program.
func Cmd(program string, args ...string) Command {
	return Command{Args: append([]string{program}, args...)}
}

// Self returns a command that runs the current program again.
func Self(args ...string) Command {
	self, _ := os.Executable() // empty on an error
	return Cmd(cmp.Or(self, os.Args[0]), args...)
}

// WithEnv returns a copy of c with further environment variables.
func (c Command) WithEnv(env ...string) Command {
	c.Env = slices.Concat(c.Env, env)
	return c
}

// Run runs the command until it exits or ctx is done, and returns its log.
func (c Command) Run(ctx context.Context) (string, error) {
	p, err := c.Start()
	if err != nil {
		return "", err
	}
	p.CloseInput()
	defer context.AfterFunc(ctx, p.Kill)()
	<-p.done
	return p.Log(), p.explain(p.err)
}

// Process is a started command. Its standard input stays open until CloseInput.
type Process struct {
	Command Command // as started

	cmd      *exec.Cmd
	input    io.WriteCloser
	log      boundedLog
	lines    chan string // of standard output; closed at its end
	expected atomic.Bool // the caller has stopped it or waits for its exit
	done     chan struct{}
	err      error // valid once done is closed
}

// Start starts the command. The caller must kill the process or wait for it.
func (c Command) Start() (*Process, error) {
	c.Name, c.Abort = cmp.Or(c.Name, filepath.Base(c.Args[0])), cmp.Or(c.Abort, syscall.SIGKILL)
	cmd := exec.Command(c.Args[0], c.Args[1:]...)
	cmd.Dir, cmd.SysProcAttr = c.Dir, attributes(c)
	cmd.WaitDelay = 10 * time.Second // a grandchild may keep the pipes open
	cmd.Env = append(slices.DeleteFunc(cmd.Environ(), func(v string) bool {
		return slices.ContainsFunc(c.Unset, func(prefix string) bool { return strings.HasPrefix(v, prefix) })
	}), c.Env...)
	p := &Process{Command: c, cmd: cmd, lines: make(chan string, maxUnread), done: make(chan struct{})}
	started := make(chan struct{})
	go func() {
		runtime.LockOSThread() // Linux signals the child when the thread that started it exits
		defer runtime.UnlockOSThread()
		p.err = p.run(started)
		close(p.done)
		close(p.lines)
	}()
	select {
	case <-started:
	case <-p.done:
	}
	if cmd.Process == nil {
		return nil, fmt.Errorf("start %s: %w", c.Name, p.err)
	}
	return p, nil
}

func (p *Process) run(started chan<- struct{}) (err error) {
	p.log.copy = cmp.Or(p.Command.Log, io.Discard)
	if p.Command.LogFile != "" {
		file, err := os.OpenFile(p.Command.LogFile, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			return err
		}
		defer file.Close()
		p.log.copy = io.MultiWriter(p.log.copy, file)
	}
	stdout, stderr := &lineWriter{emit: p.printed}, &lineWriter{emit: p.log.add}
	defer stdout.flush()
	defer stderr.flush()
	p.cmd.Stdout, p.cmd.Stderr = stdout, stderr
	p.input, err = p.cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := p.cmd.Start(); err != nil {
		return err
	}
	close(started)
	return p.cmd.Wait()
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done is closed once the process has exited and its log is complete.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process has not exited yet. It is false for nil.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// State returns how the process exited. It is valid once Done is closed.
func (p *Process) State() *os.ProcessState { return p.cmd.ProcessState }

// Signal sends a signal, unless the process has exited. It does not wait.
func (p *Process) Signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

// CloseInput closes standard input.
func (p *Process) CloseInput() { _ = p.input.Close() } // it may be closed already

// AllowExit tells the group that an exit of the process is not a crash.
func (p *Process) AllowExit() { p.expected.Store(true) }

// Wait waits for the exit, and returns an error unless the status is 0. After limit it kills the process.
func (p *Process) Wait(limit time.Duration) error {
	p.expected.Store(true)
	select {
	case <-p.done:
		return p.explain(p.err)
	case <-time.After(limit):
		p.Signal(os.Kill)
		<-p.done
		return p.explain(fmt.Errorf("still running after %v", limit))
	}
}

// Stop sends a signal, and continues like Wait. SIGTERM drains a node.
func (p *Process) Stop(s os.Signal, limit time.Duration) error {
	p.expected.Store(true)
	p.Signal(s)
	return p.Wait(limit)
}

// Kill aborts the process if it is running, and waits for its exit.
func (p *Process) Kill() {
	if p.Running() {
		_ = p.Stop(p.Command.Abort, 30*time.Second) // the status is not 0
	}
}

// explain adds the name and the end of the log to an error.
func (p *Process) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w%s", p.Command.Name, err, p.tail(50))
}
