// SPDX-License-Identifier: Apache-2.0

//go:build unix

package placeupgrade

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/needs"
)

const (
	released = "6fe7244"
	root     = "../../.."
	source   = "internal/test/placeupgrade/testdata/node"
	// stuckAfter ends a wait that will not succeed. It is not a bound on how long anything may take.
	stuckAfter = 90 * time.Second
)

// buildBoth returns the program as built with the released commit and with this tree.
func buildBoth(t *testing.T) (old, current string) {
	git := needs.Program(t, "git", "git")
	if exec.Command(git, "-C", root, "cat-file", "-e", released+"^{commit}").Run() != nil {
		why := "commit " + released + " is not in this repository: fetch the full history"
		required := strings.Fields(strings.ReplaceAll(os.Getenv("BANYAN_REQUIRE"), ",", " "))
		if slices.Contains(required, "git") { // not for "all": a shallow clone cannot install the history
			t.Fatalf("MISSING git: %s, and BANYAN_REQUIRE asks for it", why)
		}
		fmt.Fprintf(os.Stderr, "SKIPPED %s: %s (BANYAN_REQUIRE=git makes this a failure)\n", t.Name(), why)
		t.Skip(why)
	}
	dir := t.TempDir()
	tree, archive := filepath.Join(dir, "tree"), filepath.Join(dir, "tree.zip")
	run(t, root, git, "archive", "--format=zip", "-0", "-o", archive, released)
	files, err := zip.OpenReader(archive)
	must(t, err)
	defer files.Close()
	must(t, os.CopyFS(tree, files))
	must(t, os.CopyFS(filepath.Join(tree, source), os.DirFS(filepath.Join(root, source))))

	old, current = filepath.Join(dir, "old"), filepath.Join(dir, "new")
	for program, in := range map[string]string{old: tree, current: root} {
		// With -trimpath the build cache also serves the temporary directory.
		run(t, in, "go", "build", "-trimpath", "-buildvcs=false", "-o", program, "./"+source)
	}
	return old, current
}

func run(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s in %s: %v\n%s", cmd, dir, err, out)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await polls until check returns nil.
func await(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(stuckAfter)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatalf("stuck for %v: %v", stuckAfter, err)
		}
		<-time.After(5 * time.Millisecond)
	}
}

// cluster is three nodes on the loopback interface, with a port mapper of their own.
type cluster struct {
	t      *testing.T
	nodes  []*node
	client *http.Client

	mu    sync.Mutex
	log   []string        // of all nodes, and the steps of the test
	fired map[string]bool // the reminders whose handler has run
}

type node struct {
	c          *cluster
	name, addr string
	args       []string

	// Of the last process.
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // valid once exited is closed

	partial []byte // output that does not end in a newline yet
}

func newCluster(t *testing.T) *cluster {
	transport := &http.Transport{MaxIdleConnsPerHost: workers}
	c := &cluster{t: t, client: &http.Client{Transport: transport, Timeout: 30 * time.Second}, fired: map[string]bool{}}
	dir, epmd := t.TempDir(), fmt.Sprint(erltest.FreePort(t))
	cookie := filepath.Join(dir, "cookie")
	must(t, os.WriteFile(cookie, []byte("a-secret-of-this-test"), 0o600))
	names := []string{"a@127.0.0.1", "b@127.0.0.1", "c@127.0.0.1"}
	for _, name := range names {
		addr := fmt.Sprint("127.0.0.1:", erltest.FreePort(t))
		c.nodes = append(c.nodes, &node{c: c, name: name, addr: addr, args: []string{
			"-node", name, "-nodes", strings.Join(names, ","), "-http", addr, "-epmd", epmd, "-cookie-file", cookie,
			"-meet", filepath.Join(dir, "meet"), "-data", filepath.Join(dir, "data")}})
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			if n.cmd != nil {
				n.kill()
			}
		}
		transport.CloseIdleConnections()
		if t.Failed() {
			t.Logf("the log of the nodes:\n%s", strings.Join(c.log, "\n"))
		}
	})
	return c
}

// step names what the test does next.
func (c *cluster) step(format string, args ...any) {
	c.t.Helper()
	text := time.Now().Format("15:04:05.000 ") + fmt.Sprintf(format, args...)
	c.t.Log(text)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = append(c.log, "== "+text)
}

// logged returns the lines of the log that contain text.
func (c *cluster) logged(text string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.log), func(line string) bool { return !strings.Contains(line, text) })
}

// Write takes the output of the node's process.
func (n *node) Write(b []byte) (int, error) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.partial = append(n.partial, b...)
	for {
		line, rest, ok := bytes.Cut(n.partial, []byte("\n"))
		if !ok {
			return len(b), nil
		}
		if id, ok := strings.CutPrefix(string(line), "fired "); ok {
			n.c.fired[id] = true
		} else {
			n.c.log = append(n.c.log, n.name+": "+string(line))
		}
		n.partial = rest
	}
}

func (n *node) start(program string) {
	cmd, exited := exec.Command(program, n.args...), make(chan struct{})
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "BANYAN_") })
	cmd.Stdout, cmd.Stderr = n, n
	must(n.c.t, cmd.Start())
	n.cmd, n.exited = cmd, exited
	go func() {
		n.err = cmd.Wait()
		close(exited)
	}()
}

func (n *node) awaitReady() {
	n.c.t.Helper()
	await(n.c.t, func() error {
		select {
		case <-n.exited:
			n.c.t.Fatalf("%s has exited: %v", n.name, n.err)
		default:
		}
		return n.request("GET", "/health/ready", nil)
	})
}

// awaitExit returns the result of the process.
func (n *node) awaitExit() error {
	n.c.t.Helper()
	select {
	case <-n.exited:
	case <-time.After(stuckAfter):
		n.c.t.Fatalf("%s does not exit", n.name)
	}
	return n.err
}

func (n *node) kill() {
	_ = n.cmd.Process.Kill() // it may have exited
	<-n.exited
}

// stop stops nodes gracefully, all at once.
func (c *cluster) stop(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		must(c.t, n.cmd.Process.Signal(syscall.SIGTERM))
	}
	for _, n := range nodes {
		if err := n.awaitExit(); err != nil {
			c.t.Errorf("%s after SIGTERM: %v", n.name, err)
		}
	}
}

// start starts nodes, all at once, and waits until the whole cluster is ready.
func (c *cluster) start(program string, nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		n.start(program)
	}
	for _, n := range c.nodes {
		n.awaitReady()
	}
}

// statusError is an answer other than 200.
type statusError struct {
	status int
	body   string
}

func (e *statusError) Error() string { return fmt.Sprintf("status %d: %s", e.status, e.body) }

// post sends a request once: net/http does not repeat a POST that it has begun to write.
func (n *node) post(path string, answer any) error { return n.request("POST", path, answer) }

func (n *node) request(method, path string, answer any) error {
	request, err := http.NewRequest(method, "http://"+n.addr+path, nil)
	if err != nil {
		return err
	}
	response, err := n.c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode != http.StatusOK:
		return fmt.Errorf("%s on %s: %w", path, n.name, &statusError{response.StatusCode, strings.TrimSpace(string(body))})
	case answer == nil:
		return nil
	}
	return json.Unmarshal(body, answer)
}
