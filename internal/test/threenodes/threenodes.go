// SPDX-License-Identifier: Apache-2.0

package threenodes

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Count is how many nodes there are. They are numbered from 0.
const Count = 3

// Cookie is the secret of the nodes.
const Cookie = "a-secret-of-this-test"

// Nodes are the processes.
type Nodes struct {
	// EPMDPort is the port of their port mapper.
	EPMDPort string

	t        testing.TB
	program  string
	env      []string
	addrs    [Count]string
	commands [Count]*exec.Cmd
	client   http.Client
}

// Start starts the program three times, and returns when all are ready. env is added to the environment.
func Start(t testing.TB, program string, env ...string) *Nodes {
	t.Helper()
	dir := t.TempDir()
	cookie := filepath.Join(dir, "cookie")
	if err := os.WriteFile(cookie, []byte(Cookie), 0o600); err != nil {
		t.Fatal(err)
	}
	_, epmd, _ := net.SplitHostPort(Free(t))
	n := &Nodes{EPMDPort: epmd, t: t, program: program, client: http.Client{Timeout: 10 * time.Second}}
	n.env = append(append(os.Environ(), env...), "BANYAN_NODES=a@127.0.0.1,b@127.0.0.1,c@127.0.0.1", "BANYAN_MEET="+filepath.Join(dir, "meet"),
		"BANYAN_DATA="+filepath.Join(dir, "data"), "BANYAN_COOKIE_FILE="+cookie, "BANYAN_EPMD_PORT="+epmd)
	for i := range Count {
		n.addrs[i] = Free(t)
		n.Run(i)
	}
	n.Ready()
	return n
}

// Free is an address of this machine that nobody listens at.
func Free(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// Run starts a node that does not run.
func (n *Nodes) Run(i int) {
	n.t.Helper()
	cmd := exec.Command(n.program, "-node", string(rune('a'+i))+"@127.0.0.1", "-http", n.addrs[i])
	cmd.Env = n.env
	log := &lines{}
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.commands[i] = cmd
	n.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()         // likewise
		if n.t.Failed() {
			n.t.Logf("node %d says:\n%s", i, log)
		}
	})
}

// lines is what a program says; it may be read meanwhile.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Ready waits until each node says that it may get work.
func (n *Nodes) Ready() {
	n.t.Helper()
	for i := range n.addrs {
		for until := time.Now().Add(time.Minute); n.Do(i, "GET", "/health/ready", nil) != http.StatusOK; <-time.After(20 * time.Millisecond) {
			if time.Now().After(until) {
				n.t.Fatalf("node %d is not ready after a minute", i)
			}
		}
	}
}

// URL returns the address of a path on a node.
func (n *Nodes) URL(i int, path string) string { return "http://" + n.addrs[i] + path }

// Do sends a request to a node, once, and reads its answer; 0: there was none. It may be called from any goroutine.
func (n *Nodes) Do(i int, method, path string, into any) (status int) {
	r, err := http.NewRequest(method, n.URL(i, path), strings.NewReader(""))
	if err != nil {
		n.t.Error(err)
		return 0
	}
	answer, err := n.client.Do(r)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	if into != nil && json.NewDecoder(answer.Body).Decode(into) != nil {
		return 0
	}
	return answer.StatusCode
}

// Kill ends a node by SIGKILL.
func (n *Nodes) Kill(i int) {
	n.t.Helper()
	if err := n.commands[i].Process.Kill(); err != nil {
		n.t.Fatal(err)
	}
	_ = n.commands[i].Wait() // killed
}

// Stop ends a node by SIGTERM, and gives what its program ends with.
func (n *Nodes) Stop(i int) error {
	n.t.Helper()
	if err := n.commands[i].Process.Signal(syscall.SIGTERM); err != nil {
		n.t.Fatal(err)
	}
	return n.commands[i].Wait()
}
