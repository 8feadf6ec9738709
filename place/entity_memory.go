// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/memlimit"
)

// Under memory pressure, idle entities are evicted, least recently used first:
//
//  1. watchMemory compares the live memory with the budget, once per garbage collection.
//  2. idleEntities lists the candidates.
//  3. Each candidate decides on a turn of its own whether it stops. So no handler is interrupted and no deferred reply
//     is lost. Calls that arrive later are resent to the next activation.
//  4. A candidate with unsaved changes saves them and keeps running. It is asked again at the next poll.
//
// The collector's cost grows with used/(budget-used), so eviction begins long before the budget is exhausted.

const (
	// Parts of the budget. Above evictFrom, entities are evicted to get down to evictTo.
	evictFrom = 0.5
	evictTo   = 0.45
	// Below evictAllFrom, minResident candidates stay: if so few are left, something else holds the memory.
	evictAllFrom = 0.8
	minResident  = 1000

	// The part of the candidates that one pass evicts.
	minEvicted = 0.05
	maxEvicted = 0.5

	memoryPoll     = time.Second
	fastMemoryPoll = 250 * time.Millisecond // while collections run near evictFrom

	// Evictions are rate-limited, so that calls and heartbeats do not wait behind them.
	evictBatch = 128
	evictPause = 2 * time.Millisecond

	pressureLogEvery = 10 * time.Minute
)

// candidate is an idle entity. It stays if it has had another turn since it was listed.
type candidate struct {
	a         *activation
	turn      uint64
	idleSince time.Time
}

// workMemory returns the part of the node's budget that is for queued work. It is well below evictFrom, so that a
// backlog alone evicts no entity.
func (p *Placer) workMemory(total uint64) int {
	const part, withoutBudget = 4, 1 << 30
	return cmp.Or(nodelocal.Get[placehook.Limits](p.node).Memory, int(min(total/part, math.MaxInt32)), withoutBudget)
}

// watchMemory returns when ctx is done.
func (p *Placer) watchMemory(ctx context.Context) {
	meter := memlimit.Open()
	defer meter.Close()
	read := func() memlimit.Usage {
		if f := nodelocal.Get[memlimit.Injected](p.node); f != nil {
			return f()
		}
		return meter.Read()
	}
	var (
		cycle  uint64 // that has been acted on
		saving []candidate
		logged time.Time
	)
	clock := doze.Of(p.node)
	for wait := time.Duration(0); clock.Sleep(ctx, wait); {
		if len(saving) > 0 {
			evict(ctx, saving)
			cycle = read().Cycle
		}
		saving, wait = nil, clock.Align(memoryPoll)
		u := read()
		p.known.resize(u.Budget)
		p.memory.Resize(p.workMemory(u.Budget))
		if u.Budget == 0 || u.Cycle == cycle {
			continue
		}
		cycle = u.Cycle
		load := float64(u.Used) / float64(u.Budget)
		p.workMeter.memory.Store(&load)
		if load > evictFrom*3/4 {
			wait = fastMemoryPoll
		}
		if load < evictFrom {
			continue
		}
		list := p.idleEntities(u.Explicit)
		n := evictCount(load, len(list))
		if n == 0 {
			wait = memoryPoll
			continue
		}
		if time.Since(logged) > pressureLogEvery {
			logqueue.Of(p.node).Warn("place: memory pressure, stopping idle entities", "now", n, "of", len(list), "used", u.Used, "limit", u.Budget)
			logged = time.Now()
		}
		evict(ctx, list[:n])
		for _, c := range list[:n] {
			c.turn++
			if c.a.d.saving.lazy() {
				saving = append(saving, c)
			}
		}
		cycle = read().Cycle // only a later collection shows the effect
	}
}

// evictCount returns how many of the candidates to evict when load is the used part of the budget.
func evictCount(load float64, candidates int) int {
	part := min(max(2*(1-evictTo/load), minEvicted), maxEvicted) // entities are only a part of what is used
	n := int(math.Ceil(part * float64(candidates)))
	if load < evictAllFrom {
		return min(n, max(candidates-minResident, 0))
	}
	return n
}

// idleEntities returns the candidates, least recently used first. A kind without a saved state is included only if it
// has Idle and the user has set the limit.
func (p *Placer) idleEntities(explicitLimit bool) (list []candidate) {
	now := time.Now()
	for _, a := range p.placed.all() {
		if a.kind == nil || a.d.saving == unsaved && (!explicitLimit || a.d.idle <= 0) {
			continue
		}
		a.mu.Lock()
		pid, turn, ok := a.pid, a.turn, a.phase == running && a.isDurable()
		a.mu.Unlock()
		if !ok {
			continue
		}
		if i, ok := p.node.Info(pid); ok && atRest(i) {
			if since := later(i.Started, i.Active); now.Sub(since) >= minAwake {
				list = append(list, candidate{a, turn, since})
			}
		}
	}
	coldsort.Sort(list, func(a, b candidate) int { return a.idleSince.Compare(b.idleSince) })
	return list
}

func evict(ctx context.Context, list []candidate) {
	for batch := range slices.Chunk(list, evictBatch) {
		for _, c := range batch {
			hooks.Do(c.a.self, func() { c.a.stopIfIdle(c.turn + 1) })
		}
		if !backoff.Sleep(ctx, evictPause) {
			return
		}
	}
}

// stopIfIdle runs as a turn. It stops the entity if that turn has the given number and nothing would be lost.
func (a *activation) stopIfIdle(turn uint64) {
	a.readOnly = true
	a.mu.Lock()
	idle := a.turn == turn && a.phase == running && a.isDurable()
	a.mu.Unlock()
	if !idle || hooks.Queued(a.self) > 0 || hooks.Owed(a.self) > 0 {
		return
	}
	if a.d.saving.lazy() && a.saved != nil && !a.frozen {
		a.readOnly = false
		changed, err := a.updateRecord()
		a.readOnly = true
		if err != nil {
			return // memory has the only copy
		}
		if changed {
			a.closeTurn(a.record, false)
			return
		}
	}
	a.stop(time.Time{})
}

// isDurable reports whether all that was staged has been saved, and its output has left. With mu held.
func (a *activation) isDurable() bool { return a.durable.seq == a.staged.seq && len(a.queue) == 0 }

// atRest reports whether a process has nothing to do.
func atRest(i banyan.ProcessInfo) bool {
	return i.Queue == 0 && i.Owed == 0 && i.Status == "idle" && !i.Waiting
}
