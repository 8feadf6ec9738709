// SPDX-License-Identifier: Apache-2.0

package servicehook

import (
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/external"
)

// Stats describes a running service to its metrics and traces.
type Stats struct {
	Name string
	// Responses counts the responses of the program's routes by status.
	Responses [600]atomic.Uint64
	// Shed counts the requests that were refused for overload.
	Shed *atomic.Uint64
	// DiskFree and DiskSize are in bytes. DiskSize is 0 if there is no data directory, or it has not been measured yet.
	DiskFree, DiskSize atomic.Uint64
	// Server is nil on the embedded database.
	Server atomic.Pointer[external.Stats]
}

var stats sync.Map // *banyan.Node to *Stats

// Publish makes s the result of StatsOf until remove is called.
func Publish[Node any](node *Node, s *Stats) (remove func()) {
	stats.Store(node, s)
	return func() { stats.Delete(node) }
}

// StatsOf returns the Stats of a *banyan.Node, or nil if it does not run a service.
func StatsOf[Node any](node *Node) *Stats {
	v, _ := stats.Load(node)
	s, _ := v.(*Stats)
	return s
}
