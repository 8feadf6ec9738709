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
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

const workerMissing sysmon.Kind = "Elixir worker is missing"

const (
	// workerWait is how long a job without a worker holds its slot.
	workerWait = 5 * time.Second
	workerPoll = 100 * time.Millisecond
	// missingTime exceeds the restart of an Elixir node.
	missingTime = 30 * time.Second
	// missingMemory is how long a worker counts as missing after a job has last needed it. A low Rate makes that rare.
	missingMemory = 2 * time.Minute
)

// missingWorker has the times at which jobs first and last found no node for a module.
type missingWorker struct{ first, last time.Time }

// awaitWorker returns an error that puts the job back, so that its next attempt has the whole timeout.
func (all *gatewayClients) awaitWorker(ctx context.Context, worker etf.Atom) error {
	node, began := banyan.NodeOf(ctx), time.Now()
	found := friend.Of[place.Placer]().AwaitWorker(ctx, all.noteMissing(worker, began), func() bool {
		for time.Since(began) < workerWait && backoff.Sleep(ctx, workerPoll) {
			if all.hasRunner(node, worker) {
				return true
			}
		}
		return false
	})
	var pause time.Duration
	if !found && ctx.Err() != nil { // a short timeout must not make the retries frequent
		pause = time.Second
	}
	return place.NotNow(fmt.Errorf("no connected Elixir node runs %s", moduleName(worker)), pause)
}

func (all *gatewayClients) hasRunner(node *banyan.Node, worker etf.Atom) bool {
	runner, found := all.reserveRunner(node, worker)
	if found {
		all.releaseRunner(runner)
	}
	return found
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
		missing := maps.Clone(all.missing)
		all.mu.Unlock()
		for _, worker := range slices.Sorted(maps.Keys(missing)) {
			m := missing[worker]
			if now.Sub(m.last) <= missingMemory && !all.hasRunner(node, worker) && now.Sub(m.first) >= missingTime {
				list = append(list, sysmon.Reading{Kind: workerMissing, On: moduleName(worker), Over: true,
					Text: "jobs are waiting for an Elixir worker: no connected node runs " + moduleName(worker),
					Advice: "List the module in the option :workers of Banyan.Client, and start the service with -erlang. " +
						"The log of the Elixir node says if it cannot connect."})
			}
		}
		return list
	})
}
