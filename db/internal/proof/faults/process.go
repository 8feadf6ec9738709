// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// process is a node as the runner sees it.
type process struct {
	*harness.Process
	up chan struct{}

	mu   sync.Mutex
	wait map[string]chan string // by the first word of an answer, who waits for it
	down func(line string)
}

// startProcess starts this program again, in a namespace, as a node. A machine is a file whose content the node takes for the name of this start of the machine; "" is the
// truth.
func startProcess(ns, config, machine, logFile string, down func(line string)) (p *process, err error) {
	self := harness.Self().Args[0]
	args := []string{"netns", "exec", ns}
	if machine != "" { // the mounts are the process's own, ip has seen to that
		args = append(args, "sh", "-c", `mount --bind "$1" /proc/sys/kernel/random/boot_id && exec "$0"`, self, machine)
	} else {
		args = append(args, self)
	}
	p = &process{up: make(chan struct{}), wait: map[string]chan string{}, down: down}
	cmd := harness.Cmd("ip", args...).WithEnv(childEnv+"="+config, "GOMAXPROCS=2")
	cmd.LogFile, cmd.Consume = logFile, p.read
	if p.Process, err = cmd.Start(); err != nil {
		return nil, err
	}
	return p, nil
}

// read dispatches a line of the node's output.
func (p *process) read(line string) bool {
	switch word, rest, _ := strings.Cut(line, " "); word {
	case "up":
		close(p.up)
	case "down":
		p.down(rest)
	default:
		p.mu.Lock()
		defer p.mu.Unlock()
		if c := p.wait[word]; c != nil {
			delete(p.wait, word)
			c <- rest
		}
	}
	return true
}

// tell has the node do something. One that has ended does nothing.
func (p *process) tell(what string) { _ = p.Send(what) }

// ask waits for the answer, but not for ever.
func (p *process) ask(what string, within time.Duration) (string, error) {
	word, _, _ := strings.Cut(what, " ")
	c := make(chan string, 1)
	p.mu.Lock()
	p.wait[word] = c
	p.mu.Unlock()
	p.tell(what)
	t := time.NewTimer(within)
	defer t.Stop()
	select {
	case a := <-c:
		return a, nil
	case <-p.Done():
		return "", fmt.Errorf("%s: the node has ended", word)
	case <-t.C:
		return "", fmt.Errorf("%s: no answer within %v", word, within)
	}
}
