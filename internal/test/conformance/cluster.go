// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/service"
)

// Backend is where a service stores its data. The zero value is the embedded database.
type Backend struct {
	Option service.Option
	// Args returns the flags for a new, empty database.
	Args func() []string
}

// Cluster is the nodes of a bank on one database.
type Cluster struct {
	Nodes []*service.Embedded // nil while a node is stopped
	Bank  *Bank

	t       *testing.T
	backend Backend
	args    []string
	extra   []any
	starts  int
}

// Start starts a cluster on a new database. It stops with the test.
func Start(t *testing.T, b Backend, nodes int, args ...string) *Cluster {
	t.Helper()
	c := newCluster(t, b, nodes, args...)
	c.StartAll()
	return c
}

func newCluster(t *testing.T, b Backend, nodes int, args ...string) *Cluster {
	dir := t.TempDir()
	c := &Cluster{t: t, backend: b, Nodes: make([]*service.Embedded, nodes), Bank: newBank()}
	c.args = append([]string{"-data", filepath.Join(dir, "data"), "-log-level", "warn", "-drain", "10s"}, args...)
	if b.Args != nil {
		c.args = slices.Concat(b.Args(), c.args)
	} else {
		var names []string
		for i := range nodes {
			names = append(names, c.name(i))
		}
		c.args = append(c.args, "-meet", filepath.Join(dir, "meet"), "-nodes", strings.Join(names, ","))
	}
	t.Cleanup(func() {
		c.StopAll()
		if _, err := os.Stat(filepath.Join(dir, "data")); (err == nil) != (b.Args == nil) {
			t.Errorf("only the embedded database may have a data directory: %v", err)
		}
	})
	return c
}

// NodeArgs returns the flags for a cookie and a port.
func NodeArgs(t *testing.T) []string {
	cookie := filepath.Join(t.TempDir(), "cookie")
	Check(t, os.WriteFile(cookie, []byte("the-secret-of-this-test"), 0o600))
	return []string{"-cookie-file", cookie, "-port", strconv.Itoa(erltest.FreePort(t))}
}

// name is stable on the embedded database. On a server each start has a new one, as the pods of a Deployment do.
func (c *Cluster) name(node int) string {
	if c.backend.Args == nil {
		return fmt.Sprintf("bank%d@127.0.0.1", node)
	}
	return fmt.Sprintf("bank%d_%d@127.0.0.1", node, c.starts)
}

// StartAll starts the nodes that are stopped, together, and waits until they are ready.
func (c *Cluster) StartAll() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	c.starts++
	errs := make([]error, len(c.Nodes))
	var starts sync.WaitGroup
	for i, n := range c.Nodes {
		if n != nil {
			continue
		}
		parts := append(c.Bank.parts(), c.extra...)
		if c.backend.Option != nil {
			parts = append(parts, c.backend.Option)
		}
		args := slices.Concat(c.args, NodeArgs(c.t), []string{"-node", c.name(i)})
		starts.Go(func() { c.Nodes[i], errs[i] = service.Open(ctx, "bank", args, parts...) })
	}
	starts.Wait()
	Check(c.t, errors.Join(errs...))
	for _, n := range c.Nodes {
		Eventually(c.t, func() error { return n.Ready(ctx) })
	}
}

// Stop stops a node gracefully.
func (c *Cluster) Stop(node int) {
	if n := c.Nodes[node]; n != nil {
		if err := n.Close(); err != nil {
			c.t.Error(err)
		}
		c.Nodes[node] = nil
	}
}

// StopAll stops all nodes together.
func (c *Cluster) StopAll() {
	var stops sync.WaitGroup
	for i := range c.Nodes {
		stops.Go(func() { c.Stop(i) })
	}
	stops.Wait()
}

// On returns a context for calls through a node, which is counted modulo their number.
func (c *Cluster) On(node int) context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	c.t.Cleanup(cancel)
	return c.Nodes[node%len(c.Nodes)].Context(ctx)
}

// Check fails the test at an error.
func Check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Eventually polls until check returns nil, for up to a minute.
func Eventually(t *testing.T, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		if err := check(); err == nil {
			return
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

func equal[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s: got %v, want %v", what, got, want)
	}
	return nil
}

// together runs f for each number below n, concurrently.
func together(n int, f func(i int) error) error {
	errs := make([]error, n)
	var work sync.WaitGroup
	for i := range n {
		work.Go(func() { errs[i] = f(i) })
	}
	work.Wait()
	return errors.Join(errs...)
}
