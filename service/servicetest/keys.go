// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// Kind is the result of [place.Entities], for any state type.
type Kind interface {
	Name() string
	ShardOf(key string) int
	Move(ctx context.Context, shard int, to banyan.Atom) error
	Where(ctx context.Context, key string) (banyan.Atom, error)
}

// Move moves the shard of a key to a node, so that the build on that node handles the key's next message. kind must be
// the declaration that the node runs. The test fails immediately if the shard cannot be moved.
//
// While nodes run different builds, the shard stays there until the node stops or five minutes have passed since the
// last Update. At other times the balancer may move it away within seconds.
func (c *Cluster) Move(kind Kind, key string, node int) {
	c.t.Helper()
	err := errors.New("the node is down")
	if in := c.running(node); in != nil {
		shard, ok := placeHooks.ShardOf(in.service.Placer, kind.Name(), key) // a parallel test may have other shards
		if !ok {
			shard = kind.ShardOf(key)
		}
		err = kind.Move(c.On(node), shard, banyan.Atom(nodeName(node)))
	}
	if errors.Is(err, place.ErrNotStarted) {
		err = fmt.Errorf("%w: pass the declaration of the build that the node runs", err)
	}
	if err != nil {
		c.t.Fatalf("servicetest: move %s/%s to node %d: %v", kind.Name(), key, node, err)
	}
	c.Pass(propagationTime)
}

// Where returns the number of the node that has the shard of a key, whichever build that node runs. At least one
// running node must declare kind. The test fails immediately if no node has the shard.
func (c *Cluster) Where(kind Kind, key string) int {
	c.t.Helper()
	err := errors.New("all nodes are down")
	c.mu.Lock()
	nodes := len(c.nodes)
	c.mu.Unlock()
	for i := range nodes {
		if c.running(i) == nil {
			continue
		}
		var holder banyan.Atom
		holder, err = kind.Where(c.On(i), key)
		if err == nil {
			return c.Number(holder)
		}
	}
	c.t.Fatalf("servicetest: locate %s/%s: %v", kind.Name(), key, err)
	return -1
}
