// SPDX-License-Identifier: Apache-2.0

package placeupgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
)

// cluster is the nodes of testdata/node.
type cluster struct {
	*harness.Cluster
	ctx      context.Context
	abort    func(error) // stops the test, or cancels ctx
	created  time.Time
	problems soak.Problems
	// cutOff is set if nodes may be paused or partitioned. Their jobs then no longer count for a limit.
	cutOff atomic.Bool

	mu      sync.Mutex
	printed int              // the number of events
	events  map[string][]int // for each text, its positions among all events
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
		if !c.cutOff.Load() || !strings.Contains(text, "jobs are running") {
			c.problems.Add(errors.New(text))
		}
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

// await polls until check returns nil.
func (c *cluster) await(check func() error) {
	if err := c.Await(c.ctx, "the cluster", func(context.Context) error { return check() }); err != nil {
		c.abort(err)
	}
}

// awaitAllListed waits until each node responds with the names of all nodes.
func (c *cluster) awaitAllListed(path string) {
	var want []string
	for _, n := range c.Nodes {
		want = append(want, n.Name)
	}
	for _, n := range c.Nodes {
		c.await(func() error {
			var got []string
			if err := post(n, path, &got); err != nil || !slices.Equal(got, want) {
				return errors.Join(err, fmt.Errorf("%s on %s lists %v, want %v", path, n.Name, got, want))
			}
			return nil
		})
	}
}

var client = soak.NewClient(30 * time.Second)

// post sends a request once: net/http does not repeat a POST that it has begun to write.
func post[T any](n *harness.Node, path string, answer *T) (err error) {
	*answer, err = soak.Decode[T](client.Send(context.Background(), n.URL(""), "POST "+path, ""))
	return err
}
