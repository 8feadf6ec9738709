// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

const workerMissing sysmon.Kind = "Elixir worker is missing"

const (
	// missingTime exceeds the restart of an Elixir node.
	missingTime = 30 * time.Second
	// missingMemory is how long a worker counts as missing after a job has last needed it.
	missingMemory = 20 * time.Second
)

// missingWorker has the times at which jobs first and last found no node for a module.
type missingWorker struct{ first, last time.Time }

// awaitWorker holds up the jobs of the type, and returns an error that puts this one back.
func (all *gatewayClients) awaitWorker(ctx context.Context, worker etf.Atom) error {
	node := banyan.NodeOf(ctx)
	pause := friend.Of[place.Placer]().HoldJobs(ctx, all.noteMissing(worker, time.Now()), func() bool {
		runner, found := all.reserveRunner(node, worker)
		if found {
			all.releaseRunner(runner)
		}
		return found
	})
	return place.RetryAfter(fmt.Errorf("no connected Elixir node runs %s", moduleName(worker)), pause)
}

// noteMissing returns since when the worker has been missing.
func (all *gatewayClients) noteMissing(worker etf.Atom, now time.Time) time.Time {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.missing == nil {
		all.missing = map[etf.Atom]missingWorker{}
	}
	m := all.missing[worker]
	if now.Sub(m.last) > missingMemory {
		m.first = now
	}
	m.last = now
	all.missing[worker] = m
	return m.first
}

// WatchWorkers raises an alarm for each module whose jobs no Elixir node runs. It needs no gateway.
func WatchWorkers(node *banyan.Node, monitor *sysmon.Monitor) {
	all := nodelocal.Shared[gatewayClients](node)
	monitor.AddSource(func(now time.Time) (list []sysmon.Reading) {
		all.mu.Lock()
		defer all.mu.Unlock()
		for _, worker := range slices.Sorted(maps.Keys(all.missing)) {
			if m := all.missing[worker]; now.Sub(m.last) <= missingMemory && m.last.Sub(m.first) >= missingTime {
				list = append(list, sysmon.Reading{Kind: workerMissing, On: moduleName(worker), Over: true,
					Text: "jobs are waiting for an Elixir worker: no connected node runs " + moduleName(worker),
					Advice: "List the module in the option :workers of Banyan.Client, and start the service with -erlang. " +
						"The log of the Elixir node says if it cannot connect."})
			}
		}
		return list
	})
}
