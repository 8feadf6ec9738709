// SPDX-License-Identifier: Apache-2.0

//go:build linux

package placeupgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
)

// script operates three nodes.
type script struct {
	*cluster
	t      *testing.T
	ledger *Ledger
	client *soak.Client
}

// build is the programs of one source tree.
type build struct {
	name    string // as the constant build in testdata/node
	node    string
	command string // banyan
}

// compile builds testdata/node of this tree, and the banyan command, with the library in tree. The name is a build tag.
func compile(t *testing.T, name, tree string) build {
	t.Helper()
	module := filepath.Join(tree, "contrib", "postgres") // it has the PostgreSQL backend
	overlay := addProgram(t, "testdata/node", filepath.Join(module, "upgradenode"))
	return build{
		name:    name,
		node:    harness.Build(t, module, "-buildvcs=false", "-overlay", overlay, "-tags=postgres,"+name, "./upgradenode"),
		command: harness.Build(t, tree, "-buildvcs=false", "./cmd/banyan"),
	}
}

// addProgram returns an overlay that adds the program in dir to a tree, as the directory to, without writing there.
func addProgram(t *testing.T, dir, to string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	harness.Check(t, err)
	added := map[string]string{}
	for _, file := range files {
		source, err := filepath.Abs(file)
		harness.Check(t, err)
		added[filepath.Join(to, filepath.Base(file))] = source
	}
	text, err := json.Marshal(map[string]any{"Replace": added})
	harness.Check(t, err)
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	harness.Check(t, os.WriteFile(overlay, text, 0o600))
	return overlay
}

// newScript returns a script whose nodes have the further environment variables env.
func newScript(t *testing.T, env ...string) *script {
	c, err := harness.New(t).NewCluster(harness.Command{}, 3, "a-secret-of-this-test")
	harness.Check(t, err)
	l := new(Ledger)
	setup, err := l.Setup(t.Context(), c)
	harness.Check(t, err)
	c.Command = harness.Command{Env: setup.Env, Consume: setup.Consume}.WithEnv(env...)
	l.c.abort = func(err error) { t.Fatal(err) }
	t.Cleanup(func() { harness.Check(t, l.c.problems.Err()) })
	return &script{l.c, t, l, soak.NewClient(30*time.Second, c.Nodes...)}
}

// startLoad runs clients against every node, whether it is up or not. The pause limits the size of the states.
func (c *script) startLoad() *soak.Load {
	pace := soak.Pace{Clients: clientsPerNode * len(c.Nodes), Pause: 250 * time.Millisecond}
	load := soak.Start(c.ctx, pace, func(i int) error {
		c.ledger.sendRandom(c.Nodes[i/clientsPerNode])
		return nil
	})
	c.t.Cleanup(load.Stop)
	return load
}

// awaitProgress waits until each of the nodes has acknowledged further operations.
func (c *script) awaitProgress(nodes ...*harness.Node) {
	l := c.ledger
	const further = 70
	l.mu.Lock()
	before := maps.Clone(l.acks)
	l.mu.Unlock()
	c.await(func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, n := range nodes {
			if got := l.acks[n] - before[n]; got < further {
				return fmt.Errorf("%s has acknowledged only %d further operations", n.Name, got)
			}
		}
		return nil
	})
}

// others returns all nodes but one.
func (c *script) others(except *harness.Node) []*harness.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *harness.Node) bool { return n == except })
}

// step names what the test does next.
func (c *script) step(format string, args ...any) {
	c.t.Helper()
	c.t.Log(time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// stop stops nodes gracefully, all at once.
func (c *script) stop(nodes ...*harness.Node) {
	c.t.Helper()
	var stopping sync.WaitGroup
	for _, n := range nodes {
		stopping.Go(func() {
			if err := n.Stop(syscall.SIGTERM, harness.Timeout); err != nil {
				c.t.Errorf("after SIGTERM: %v", err)
			}
		})
	}
	stopping.Wait()
}

// start starts the stopped nodes, all at once, and waits until the whole cluster is ready.
func (c *script) start(b build) {
	c.t.Helper()
	c.Command.Args = []string{b.node}
	harness.Check(c.t, c.Up(c.t.Context()))
}
