// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"cmp"
	"encoding/gob"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/freeport"
)

// maxCrashes is how often a node may exit without a signal before the run fails.
const maxCrashes = 3

// add starts one more node, and describes it. by names who asked for it, or is empty for an initial node.
func (l *launcher) add(by string) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	node := len(l.status.Nodes)
	switch {
	case l.running.Err() != nil:
		return "", errors.New("the job has already finished")
	case node == maxNodes:
		return "", fmt.Errorf("cannot add a node: the maximum is %d", maxNodes)
	case by != "":
		l.announce(fmt.Sprintf("node %s is added by %s", short(node), by))
	}
	cmd, err := l.start(node)
	if err != nil {
		return "", err
	}
	l.status.Nodes = append(l.status.Nodes, nodeStatus{Short: short(node), Name: nodeName(node), Process: cmd.Process})
	l.keepers.Go(func() { l.stop(l.keep(node, cmd)) })
	return fmt.Sprintf("node %s is pid %d", string(nodeName(node)), cmd.Process.Pid), nil
}

// start starts the process of a node. The caller holds mu.
func (l *launcher) start(node int) (*exec.Cmd, error) {
	config := l.config
	config.Name = nodeName(node)
	if l.options.Metrics {
		port, err := freeport.Find()
		if err != nil {
			return nil, err
		}
		config.HTTP = fmt.Sprint("127.0.0.1:", port)
		l.screen.say(fmt.Sprintf("metrics       http://%s/metrics of node %s, its health at /health/ready", config.HTTP, short(node)))
	}
	log, err := os.OpenFile(l.logFile(node), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()

	args := slices.Concat(l.options.Command, []string{NodeCommand})
	cmd := exec.CommandContext(l.running, args[0], args[1:]...)
	cmd.Stdout = startNotice{l, node}
	cmd.Stderr = log
	isSetting := func(v string) bool { return strings.HasPrefix(v, "BANYAN_") } // of the user's own services
	cmd.Env = append(slices.DeleteFunc(os.Environ(), isSetting), l.options.Env...)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start node %s: %w", short(node), err)
	}
	_ = gob.NewEncoder(stdin).Encode(config) // fails only if the node has exited, which keep reports
	l.announce(fmt.Sprintf("node %s is pid %d", short(node), cmd.Process.Pid))
	return cmd, nil
}

// startNotice is the standard output of a node, which writes a line when it can be polled.
type startNotice struct {
	*launcher
	node int
}

func (s startNotice) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Nodes[s.node].Started = true
	return len(line), nil
}

// keep restarts a node whenever it exits, until the nodes are stopped or an error fails the run.
func (l *launcher) keep(node int, cmd *exec.Cmd) (err error) {
	for crashes := 0; err == nil; {
		_ = cmd.Wait() // ProcessState has the result
		if !l.exited(node, cmd.ProcessState) {
			crashes++
		}
		if crashes == maxCrashes {
			log, _ := os.ReadFile(l.logFile(node)) // the error is useful without it too
			return fmt.Errorf("node %s exited unexpectedly %d times (%v); end of its log:\n%s",
				short(node), crashes, cmd.ProcessState, log[max(0, len(log)-2000):])
		}
		select {
		case <-l.running.Done():
			return nil
		case <-time.After(restartAfter):
		}
		l.mu.Lock()
		cmd, err = l.start(node)
		if err == nil {
			l.status.Nodes[node].Process = cmd.Process
		}
		l.mu.Unlock()
	}
	return err
}

// exited records the exit of a node, and reports whether it was killed.
func (l *launcher) exited(node int, state *os.ProcessState) (killed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := &l.status.Nodes[node]
	killed = n.Process == nil || !state.Exited() // on Windows, only the first shows a kill
	n.setDown()
	if l.running.Err() != nil {
		return true
	}
	if killed {
		l.status.Kills++
	}
	l.announce(fmt.Sprintf("node %s (pid %d) exited: %v; restarting in %v", n.Short, state.Pid(), state, restartAfter))
	return killed
}

func (l *launcher) kill(node int, by string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if node < 0 || node >= len(l.status.Nodes) {
		return fmt.Errorf("no such node: want %s to %s", short(0), short(len(l.status.Nodes)-1))
	}
	n := &l.status.Nodes[node]
	if n.Process == nil {
		return fmt.Errorf("node %s is down already", n.Short)
	}
	role := ""
	if n.Coordinator {
		role = ", the coordinator's node"
	}
	l.announce(fmt.Sprintf("kill -9 %s (pid %d%s) by %s at %.1f%%", n.Short, n.Process.Pid, role, by, l.status.Percent()))
	_ = n.Process.Kill() // fails only if it has just exited
	n.setDown()
	return nil
}

// stopNodes kills all nodes and waits for them. Their data is temporary.
func (l *launcher) stopNodes() {
	l.mu.Lock() // so that add starts no keeper during the wait
	l.stop(nil)
	l.screen.clear()
	l.mu.Unlock()
	l.keepers.Wait()
}

func (l *launcher) logFile(node int) string {
	return filepath.Join(cmp.Or(l.options.Logs, l.dir), short(node)+".log")
}
