// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	stopTimeout  = 10 * time.Second
	logTailLines = 10
)

// A command describes a child process.
type command struct {
	name       string // for messages and the log file
	path       string
	args       []string
	env        []string // added to the inherited environment
	account    *account // nil to run as the current user
	stopSignal syscall.Signal
}

// A process is a started command.
type process struct {
	command
	cmd     *exec.Cmd
	logFile string
	exited  chan struct{} // closed once cmd.ProcessState is set
}

// startProcess starts c in dir, with its output in a log file there.
func startProcess(dir string, c command) (*process, error) {
	log, err := os.CreateTemp(dir, c.name+"-*.log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p := &process{command: c, cmd: exec.Command(c.path, c.args...), logFile: log.Name(), exited: make(chan struct{})}
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = dir, log, log
	p.cmd.Env = append(inheritedEnv(), c.env...)
	p.cmd.SysProcAttr = processAttributes(c)
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s in %s: %w", c.name, dir, err)
	}
	go func() {
		_ = p.cmd.Wait() // the result is in ProcessState
		close(p.exited)
	}()
	return p, nil
}

// inheritedEnv returns the environment without the variables that would reconfigure Banyan, PostgreSQL or DBOS.
func inheritedEnv() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "BANYAN_") || strings.HasPrefix(v, "DBOS_") || strings.HasPrefix(v, "PG")
	})
}

// stopAll signals the processes and waits for them to exit. It kills those that take longer than stopTimeout.
func stopAll(processes ...*process) {
	for _, p := range processes {
		_ = p.cmd.Process.Signal(p.stopSignal) // fails if it has exited
	}
	for _, p := range processes {
		select {
		case <-p.exited:
		case <-time.After(stopTimeout):
			_ = p.cmd.Process.Kill()
			<-p.exited
		}
	}
}

// logTail returns the last lines of the log under a heading, or "" if the log is empty.
func (p *process) logTail() string {
	text, err := os.ReadFile(p.logFile)
	if err != nil || len(text) == 0 {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return fmt.Sprintf("\nlog of %s:\n\t%s", p.name, strings.Join(lines[max(len(lines)-logTailLines, 0):], "\n\t"))
}
