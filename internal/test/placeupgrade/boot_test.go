// SPDX-License-Identifier: Apache-2.0

//go:build linux

package placeupgrade

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

const (
	rosterKeys = 9
	poolSize   = 6 // as in testdata/boot
)

// TestRosterAndPoolsInAMixedCluster rolls testdata/boot from the previous release to this tree and back, under calls
// and casts. After each stop and start, every node must reach every key and pool, and each key must have one process.
// No call may fail, no cast may be handled twice, and none between two current nodes may be lost.
func TestRosterAndPoolsInAMixedCluster(t *testing.T) {
	needs.Time(t)
	root, err := harness.ModuleRoot()
	harness.Check(t, err)
	programs := map[string]string{}
	for build, tree := range map[string]string{"previous": needs.Commit(t, previousRelease), "current": root} {
		overlay := addProgram(t, "testdata/boot", filepath.Join(tree, "upgradeboot"))
		programs[build] = harness.Build(t, tree, "-buildvcs=false", "-overlay", overlay, "./upgradeboot")
	}
	t.Run("roll", func(t *testing.T) {
		c := newBootCluster(t, programs)
		names := []string{"a", "b", "c"}
		c.start("a", "previous", "-add")
		c.awaitService()
		c.start("b", "previous")
		c.start("c", "previous")
		c.awaitService()
		for _, build := range []string{"current", "previous"} {
			for _, name := range names {
				c.stop(name)
				c.awaitService()
				c.start(name, build)
				c.awaitService()
			}
			c.awaitWorkers(build)
		}
		c.awaitCasts()
	})
}

// bootCluster is the nodes of testdata/boot, and what they have printed.
type bootCluster struct {
	*harness.Group
	t        *testing.T
	programs map[string]string // by build
	epmdPort int
	nodes    map[string]*bootNode // those that run

	mu             sync.Mutex
	handled        map[string]int    // by the ID of a cast
	keyCasts       []string          // from a current node to a key on one
	poolCasts      map[string]string // from a current node, with their workers
	currentWorkers map[string]bool
}

// bootNode is one incarnation of a node. The cluster's mu guards its maps, whose keys name a key or a pool.
type bootNode struct {
	*harness.Process
	build   string
	answers map[string]int // to its calls
	servers map[string]int // running on it
}

func newBootCluster(t *testing.T, programs map[string]string) *bootCluster {
	group := harness.New(t)
	harness.Check(t, os.WriteFile(filepath.Join(group.Dir, "cookie"), []byte("a-secret-of-this-test"), 0o600))
	return &bootCluster{
		Group: group, t: t, programs: programs, epmdPort: group.Port(), nodes: map[string]*bootNode{},
		handled: map[string]int{}, poolCasts: map[string]string{}, currentWorkers: map[string]bool{},
	}
}

func (c *bootCluster) start(name, build string, flags ...string) {
	c.t.Helper()
	c.t.Logf("start %s with the %s build", name, build)
	n := &bootNode{build: build, answers: map[string]int{}, servers: map[string]int{}}
	flags = append(flags, "-node", name, "-cluster", "mixed", "-build", build, "-keys", fmt.Sprint(rosterKeys),
		"-epmd", fmt.Sprint(c.epmdPort), "-cookie-file", filepath.Join(c.Dir, "cookie"))
	command := harness.Cmd(c.programs[build], flags...).WithEnv("XDG_CACHE_HOME=" + c.Dir)
	command.Name, command.Unset = name, []string{"BANYAN_"}
	command.Consume = func(line string) bool { return c.record(n, line) }
	var err error
	n.Process, err = c.Start(command)
	harness.Check(c.t, err)
	c.nodes[name] = n
}

func (c *bootCluster) stop(name string) {
	c.t.Helper()
	c.t.Logf("stop %s", name)
	harness.Check(c.t, c.nodes[name].Stop(syscall.SIGTERM, harness.Timeout))
	delete(c.nodes, name)
}

// record reports false for a line that belongs in the log.
func (c *bootCluster) record(n *bootNode, line string) bool {
	event, isEvent := strings.CutPrefix(line, "event ")
	if !isEvent {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	isCurrent := n.build == "current"
	switch kind, subject, _ := strings.Cut(event, " "); kind {
	case "started":
		n.servers[subject]++
	case "exited":
		n.servers[subject]--
	case "answered":
		n.answers[subject]++
	case "failed":
		if !strings.HasPrefix(subject, "single:") { // the previous release stops that pool with its node
			c.t.Errorf("a call from the %s build has failed: %s", n.build, subject)
		}
	case "handled":
		c.handled[subject]++
	case "worker":
		c.currentWorkers[subject] = isCurrent
	case "cast":
		if isCurrent {
			c.keyCasts = append(c.keyCasts, subject)
		}
	case "routed":
		if id, worker, _ := strings.Cut(subject, " "); isCurrent {
			c.poolCasts[id] = worker
		}
	default:
		return false
	}
	return true
}

// await polls check with mu held.
func (c *bootCluster) await(what string, check func() error) {
	c.t.Helper()
	harness.Check(c.t, c.Await(c.t.Context(), what, func(context.Context) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		return check()
	}))
}

func (c *bootCluster) countServers(name string) (count int) {
	for _, n := range c.nodes {
		count += n.servers[name]
	}
	return count
}

// awaitService waits until each node has had further answers from each key and pool, and each key has one process.
func (c *bootCluster) awaitService() {
	c.t.Helper()
	const further = 10
	var keys []string
	for i := range rosterKeys {
		keys = append(keys, fmt.Sprint("key", i))
	}
	servers := append(slices.Clone(keys), "shared")
	if c.nodes["a"] != nil { // the previous release needs the node that supervises a pool
		servers = append(servers, "single")
	}
	c.mu.Lock()
	for _, n := range c.nodes {
		clear(n.answers)
	}
	c.mu.Unlock()
	c.await("answers", func() error {
		for name, n := range c.nodes {
			for _, server := range servers {
				if n.answers[server] < further {
					return fmt.Errorf("%s has answered %s only %d times", server, name, n.answers[server])
				}
			}
			if n.servers["shared"] == 0 {
				return fmt.Errorf("no worker has moved to %s", name)
			}
		}
		for _, key := range keys {
			if count := c.countServers(key); count != 1 {
				return fmt.Errorf("%s has %d processes", key, count)
			}
		}
		return nil
	})
}

// awaitWorkers waits until no worker of the other build's pools is left.
func (c *bootCluster) awaitWorkers(build string) {
	c.t.Helper()
	want := map[string]int{"single": poolSize, "shared": poolSize}
	if build == "previous" { // each supervisor has its own pool
		want["shared"] *= len(c.nodes)
	}
	c.await("the workers", func() error {
		got := map[string]int{"single": c.countServers("single"), "shared": c.countServers("shared")}
		if !maps.Equal(got, want) {
			return fmt.Errorf("the pools have %v, want %v", got, want)
		}
		return nil
	})
}

// awaitCasts counts the casts, once all current nodes have exited.
func (c *bootCluster) awaitCasts() {
	c.t.Helper()
	c.await("the casts", func() error {
		owed := slices.Clone(c.keyCasts)
		for id, worker := range c.poolCasts {
			if c.currentWorkers[worker] {
				owed = append(owed, id)
			}
		}
		if len(c.keyCasts) == 0 || len(owed) == len(c.keyCasts) {
			c.t.Fatalf("of %d casts between current nodes, %d were to keys", len(owed), len(c.keyCasts))
		}
		for id, times := range c.handled {
			if times > 1 {
				c.t.Fatalf("%s was handled %d times", id, times)
			}
		}
		total := len(owed)
		if lost := slices.DeleteFunc(owed, func(id string) bool { return c.handled[id] > 0 }); len(lost) > 0 {
			return fmt.Errorf("%d of %d are lost, among them %s", len(lost), total, lost[0])
		}
		c.t.Logf("%d casts between current nodes were handled once", total)
		return nil
	})
}
