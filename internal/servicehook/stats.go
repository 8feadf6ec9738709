// SPDX-License-Identifier: Apache-2.0

package servicehook

import (
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/nodelocal"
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
	// NewestBackup is the time of the newest scheduled backup, or nil.
	NewestBackup atomic.Pointer[time.Time]
	// BackupInterval is the time.Duration between restore points. It is set before NewestBackup.
	BackupInterval atomic.Int64
}

// StatsOf returns the Stats of a node, or nil if it does not run a service.
func StatsOf(node nodelocal.Node) *Stats { return nodelocal.Get[*Stats](node) }
