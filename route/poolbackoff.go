// SPDX-License-Identifier: Apache-2.0

package route

import (
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/restart"
)

// Backoff returns an option that restarts failed workers with exponential backoff, as [supervisor.Backoff] does
// for a child. Use it for workers that fail while a dependency is down. Each slot of the pool has its own delay,
// which starts at first and doubles with each exit or failed start, up to longest. Up to 20% of random jitter is
// added. The delay resets once the worker has run for longest.
//
// These restarts do not count toward [Intensity], so they neither stop the pool nor exclude a node. A worker that
// is lost with its node is replaced immediately. The initial start is not retried: if it fails, the pool fails to
// start.
// [Explain] shows the last error and the time until the next attempt.
func Backoff(first, longest time.Duration) PoolOption {
	return poolOption(func(c *poolConfig) { c.backoff = &restart.Backoff{First: first, Longest: longest} })
}

// slotDelay is the state of a slot's backoff. It outlives the slot's workers.
type slotDelay struct {
	last      time.Duration // 0 before the first restart
	node      banyan.Atom   // of the latest worker
	startedAt time.Time     // of the latest worker
}

// backoffOver is the pool's timer for a slot. Nothing else starts a slot that waits for it.
type backoffOver struct{ slot int }

// restartLater starts the worker of an empty slot after its backoff. uptime is 0 after a failed start.
func (p *PoolServer) restartLater(self *banyan.Self, i int, uptime time.Duration) {
	delay := &p.delays[i]
	delay.last = p.cfg.backoff.Next(delay.last, uptime)
	wait := restart.Jitter(delay.last)
	p.slots[i].due = time.Now().Add(wait)
	self.SendAfter(wait, backoffOver{i})
}

// nextMove is planner.move, except that a slot in backoff keeps its place on its node. Otherwise the pool would give up
// working workers to fill that place.
func (p *PoolServer) nextMove(bad map[banyan.Atom]string) (from, to banyan.Atom, why string, ok bool) {
	reserved := map[banyan.Atom]int{}
	for i, s := range p.slots {
		if !s.due.IsZero() {
			reserved[p.delays[i].node]++
		}
	}
	nodes, count := p.nodes(), p.count()
	for {
		from, to, why, ok = p.cfg.plan.move(nodes, count, bad)
		if !ok || reserved[to] == 0 {
			return from, to, why, ok && p.perNode[from] > 0
		}
		reserved[to]--
		count[to]++
	}
}
