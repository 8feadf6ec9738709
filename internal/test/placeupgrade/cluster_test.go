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
	"github.com/banyan-go/banyan/internal/test/needs"
)

// cluster is three nodes of testdata/node.
type cluster struct {
	*harness.Cluster
	t       *testing.T
	created time.Time

	mu      sync.Mutex
	printed int              // the number of events
	events  map[string][]int // for each text, its positions among all events
}

// build compiles files of testdata/node with a released commit, and with this tree.
func build(t *testing.T, commit string, files ...string) (old, current string) {
	t.Helper()
	const dir = "testdata/node"
	return harness.BuildIn(t, needs.Commit(t, commit), dir, files...), harness.Build(t, dir, files...)
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, created: time.Now(), events: map[string][]int{}}
	var err error
	c.Cluster, err = harness.New(t).NewCluster(harness.Command{Consume: c.record}, 3, "a-secret-of-this-test")
	harness.Check(t, err)
	c.Command.Env = []string{"LEDGER_LOCKS=" + c.Dir}
	c.Client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: workers}, Timeout: 30 * time.Second}
	t.Cleanup(c.Client.CloseIdleConnections)
	return c
}

// record takes the events and violations from the output of a node.
func (c *cluster) record(line string) bool {
	switch word, text, _ := strings.Cut(line, " "); word {
	case "event":
		c.mu.Lock()
		defer c.mu.Unlock()
		c.events[text] = append(c.events[text], c.printed)
		c.printed++
		return true
	case "violation":
		c.t.Error(text)
	}
	return false
}

// occurrences returns the positions at which nodes have printed an event. Only those of one process are in order.
func (c *cluster) occurrences(words ...string) []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.events[strings.Join(words, " ")])
}

// everywhere returns an error unless each node has printed the event "KIND NODE ID".
func (c *cluster) everywhere(kind, id string) error {
	for _, n := range c.Nodes {
		if c.occurrences(kind, n.Name, id) == nil {
			return fmt.Errorf("%s has not %s %s", n.Name, kind, id)
		}
	}
	return nil
}

// others returns all nodes but one.
func (c *cluster) others(except *harness.Node) []*harness.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *harness.Node) bool { return n == except })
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
