// SPDX-License-Identifier: Apache-2.0

package clusterhook

import (
	"context"
	"slices"
	"sync"

	"github.com/banyan-go/banyan/internal/nodelocal"
)

// DrainFunc finishes or hands over some work, and returns when ctx is done at the latest.
type DrainFunc = func(ctx context.Context) error

type drainHooks struct {
	mu    sync.Mutex
	hooks []*DrainFunc // oldest first
}

// OnDrain is cluster.Cluster.OnDrain for a package that knows only the node, or that stops before it. These functions
// run after those of Cluster.OnDrain, the newest first.
func OnDrain(node nodelocal.Node, f DrainFunc) (remove func()) {
	d := nodelocal.Shared[drainHooks](node)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hooks = append(d.hooks, &f)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.hooks = slices.DeleteFunc(d.hooks, func(hook *DrainFunc) bool { return hook == &f })
	}
}

// DrainHooks returns the functions of OnDrain, oldest first.
func DrainHooks(node nodelocal.Node) []DrainFunc {
	d := nodelocal.Shared[drainHooks](node)
	d.mu.Lock()
	defer d.mu.Unlock()
	var hooks []DrainFunc
	for _, hook := range d.hooks {
		hooks = append(hooks, *hook)
	}
	return hooks
}
