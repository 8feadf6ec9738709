// SPDX-License-Identifier: Apache-2.0

package stophook

import (
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/term"
)

// Resource is something that a node's supervision trees use, and that must outlive them.
type Resource interface {
	// Owns reports whether a supervisor is part of the resource. It then runs until the node stops.
	Owns(supervisor term.PID) bool
	// Started returns when it became usable, or false if it is still starting.
	Started() (time.Time, bool)
	// Retire does the part of closing that needs other nodes. Processes can still use the resource afterwards.
	Retire()
	// Close is called after the node has stopped.
	Close() error
}

type resources struct {
	mu   sync.Mutex
	list []Resource
}

// Add registers a resource, which must be comparable.
func Add(node nodelocal.Node, r Resource) (remove func()) {
	all := nodelocal.Shared[resources](node)
	all.mu.Lock()
	defer all.mu.Unlock()
	all.list = append(all.list, r)
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.list = slices.DeleteFunc(all.list, func(other Resource) bool { return other == r })
	}
}

// All returns the resources of a node.
func All(node nodelocal.Node) []Resource {
	all := nodelocal.Shared[resources](node)
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Clone(all.list)
}
