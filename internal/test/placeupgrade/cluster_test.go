// SPDX-License-Identifier: Apache-2.0

//go:build unix

package placeupgrade

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// cluster is three nodes of testdata/node.
type cluster struct {
	*harness.Cluster
	t *testing.T

	mu    sync.Mutex
	fired map[string]bool // the reminders whose handler has run
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, fired: map[string]bool{}}
	var err error
	c.Cluster, err = harness.New(t).NewCluster(harness.Command{Consume: c.recordFired}, 3, "a-secret-of-this-test")
	harness.Check(t, err)
	c.Client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: workers}, Timeout: 30 * time.Second}
	t.Cleanup(c.Client.CloseIdleConnections)
	return c
}

func (c *cluster) recordFired(line string) bool {
	id, ok := strings.CutPrefix(line, "fired ")
	if ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.fired[id] = true
	}
	return ok
}

// await polls until check returns nil.
func (c *cluster) await(check func() error) {
	c.t.Helper()
	harness.Check(c.t, c.Await(c.t.Context(), "the cluster", func(context.Context) error { return check() }))
}

// step names what the test does next.
func (c *cluster) step(format string, args ...any) {
	c.t.Helper()
	c.t.Log(time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// logged returns the lines of all logs that contain text.
func (c *cluster) logged(text string) []string {
	lines := strings.Split(c.Logs(1e6), "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, text) })
}

// stop stops nodes gracefully, all at once.
func (c *cluster) stop(nodes ...*harness.Node) {
	c.t.Helper()
	for _, n := range nodes {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range nodes {
		if err := n.Wait(harness.Timeout); err != nil {
			c.t.Errorf("after SIGTERM: %v", err)
		}
	}
}

// start starts the stopped nodes, all at once, and waits until the whole cluster is ready.
func (c *cluster) start(program string) {
	c.t.Helper()
	c.Command.Args = []string{program}
	harness.Check(c.t, c.Up(c.t.Context()))
}

// post sends a request once: net/http does not repeat a POST that it has begun to write.
func post(n *harness.Node, path string, answer any) error {
	_, err := n.Do("POST", path, answer)
	return err
}
