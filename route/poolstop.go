// SPDX-License-Identifier: Apache-2.0

package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/handover"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/supervisor"
)

// Terminate leaves the pool to another node if this one is draining or stopping, or if another supervises it too.
// Otherwise it stops the workers, and waits for them.
func (p *PoolServer) Terminate(self *banyan.Self, reason error) {
	ctx := p.node.Context(context.Background())
	leaving := isLeaving(p.node)
	heir := p.heir()
	switch {
	case !p.leads:
	case p.wasStopped:
		p.stopAll(ctx, self)
	case p.standIn:
		p.resign(self, resign{Vacant: leaving})
	case leaving && p.canFailOver():
		p.resign(self, resign{Vacant: true})
	case banyan.Abnormal(reason) || errors.Is(reason, supervisor.ErrIntensity):
		p.stopAll(ctx, self)
	case !heir.IsZero():
		p.resign(self, resign{Heir: heir})
	default:
		directoryOf(p.node, p.cfg.name).stopped.Store(!leaving)
		p.stopAll(ctx, self)
	}
	if leaving && !p.standIn { // the workers may need the children that the supervisor stops next
		deadline, _ := hooks.StopDeadline(p.node) // package app stops its trees before the host's hook runs
		if !moveBy(ctx, p.cfg.name, deadline) {
			awaitStop(ctx, p.cfg.name, "", banyan.PID{})
		}
	}
}

// heir returns the best of the servers that stand by, or zero.
func (p *PoolServer) heir() (best banyan.PID) {
	for _, f := range p.followers {
		if f.standsBy && (best.IsZero() || f.pid.Node < best.Node) {
			best = f.pid
		}
	}
	return best
}

func (p *PoolServer) canFailOver() bool {
	for node, m := range p.members {
		if node != p.node.Name() && m.declared && !m.stopping && !p.node.Draining(node) {
			return true
		}
	}
	return false
}

func (p *PoolServer) stopAll(ctx context.Context, self *banyan.Self) {
	p.releaseHostless(self)
	var stops sync.WaitGroup
	for node, m := range p.members {
		if m.state != hostless {
			stops.Go(func() { awaitStop(ctx, p.cfg.name, node, self.PID()) })
		}
	}
	stops.Wait()
}

// releaseHostless stops the workers on nodes of an earlier release, after their queued messages. They are linked to
// this coordinator, and no other can adopt them.
func (p *PoolServer) releaseHostless(self *banyan.Self) {
	release := func(pid banyan.PID) {
		if p.isHostless(pid) && p.cfg.retire(self, pid) == nil {
			self.Unlink(pid)
		}
	}
	for pid := range p.byPID {
		release(pid)
	}
	for pid := range p.leaving {
		release(pid)
	}
}

func (p *PoolServer) isHostless(worker banyan.PID) bool {
	_, monitored := p.monitors[worker]
	return !monitored
}

// awaitStop stops the host on a node, and returns when it has exited or is lost.
func awaitStop(ctx context.Context, pool string, node banyan.Atom, by banyan.PID) {
	ctx, stop := whileItAnswers(ctx, node, maxSilence)
	defer stop()
	_, _ = callWhileFull(ctx, func() (bool, error) {
		return banyan.Call(ctx, hostAt(pool, node), stopHost{by}, banyan.Timeout(forever)) // its exit fails the call
	})
}

// stopHost tells a host to stop its workers, and exit.
type stopHost struct{ By banyan.PID } // zero if it is from the host's own node

// Call replies only if the host continues under another coordinator.
func (m stopHost) Call(h *host, self *banyan.Self) (bool, error) {
	if !m.By.IsZero() && m.By != h.coordinator.PID {
		return false, nil
	}
	h.stops = append(h.stops, banyan.Defer[bool](self))
	h.stop()
	return false, nil
}

func (h *host) stop() {
	h.stopping = true
	if list := h.staying(); len(list) > 0 {
		h.depart(list, banyan.PID{})
	}
	h.exitIfDone()
}

// resume cancels a stop, because the pool has been started again. The workers that are leaving still do.
func (h *host) resume() {
	h.stopping = false
	for _, reply := range h.stops {
		_ = reply.Reply(false) // the caller may have exited
	}
	h.stops = nil
}

func (h *host) exitIfDone() {
	if h.stopping && len(h.workers) == 0 {
		h.dir.close(h.self.PID())
		h.self.Stop(banyan.ErrShutdown)
	}
}

// vacate asks the coordinator to move the workers off a node.
type vacate struct {
	Node     banyan.Atom
	Stopping bool // otherwise it is draining, which it may take back
}

// Call reports whether another node can have them.
func (m vacate) Call(p *PoolServer, self *banyan.Self) (bool, error) {
	if !p.leads {
		return false, errDeposed
	}
	if member := p.members[m.Node]; member.state == attached && m.Stopping {
		member.stopping = true
		p.members[m.Node] = member
	}
	p.soon(self, 0)
	return p.replaceable(m.Node), nil
}

// awaitMoves waits until the workers of the node of ctx have moved. It reports false if they have nowhere to go, or if
// the coordinator is stuck.
func awaitMoves(ctx context.Context, pool string) (moved bool, err error) {
	node := banyan.NodeOf(ctx)
	answeredAt := time.Now() // by a coordinator, or when a worker was last seen leaving
	foundAt := answeredAt    // the same, but a coordinator that is busy counts too
	for {
		status, err := callWhileFull(ctx, func() (hostReport, error) {
			return banyan.Call(ctx, hostAt(pool, ""), hostStatus{})
		})
		if gone(err) || err == nil && status.Staying+status.Leaving == 0 {
			return true, nil
		}
		if err != nil {
			return false, fmt.Errorf("pool %s: move the workers: %w", pool, err)
		}
		if status.Leaving > 0 {
			answeredAt, foundAt = time.Now(), time.Now()
		}
		if !status.Coordinator.IsZero() && status.Staying > 0 {
			m := vacate{node.Name(), hooks.Stopping(node)}
			possible, err := callPool[bool](ctx, status.Coordinator, m, banyan.Timeout(maxSilence))
			if err == nil && !possible && status.Leaving == 0 {
				return false, nil
			}
			if err == nil {
				answeredAt = time.Now()
			}
			if err == nil || pace.Full(err) || errors.Is(err, banyan.ErrTimeout) {
				foundAt = time.Now()
			}
		}
		if !isLeaving(node) || time.Since(foundAt) > maxSilence { // no node has taken over as the coordinator
			return false, nil
		}
		if status.Leaving == 0 && time.Since(answeredAt) > maxBusy(configOf(node, pool)) {
			return false, nil
		}
		if !backoff.Sleep(ctx, handover.ReplyPoll) {
			return false, fmt.Errorf("pool %s: move the workers: %w", pool, context.Cause(ctx))
		}
	}
}

// maxBusy is how long a node that leaves waits for a coordinator that does not answer. That may be in a constructor on
// its own node, which has no limit by default. c may be nil.
func maxBusy(c *poolConfig) time.Duration {
	return cmp.Or(c, &poolConfig{}).remoteStartTimeout() + maxSilence
}

// moveBy is awaitMoves, but leaves half of the time until a deadline to others. The deadline may be zero.
func moveBy(ctx context.Context, pool string, deadline time.Time) (moved bool) {
	if !deadline.IsZero() {
		half, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
		ctx = half
	}
	moved, _ = awaitMoves(ctx, pool)
	return moved
}

// beforeNodeStops moves the workers of a node that has not drained.
func beforeNodeStops(ctx context.Context, pool string) {
	deadline, _ := ctx.Deadline()
	moved := moveBy(ctx, pool, deadline)
	if supervised := directoryOf(banyan.NodeOf(ctx), pool).own.Load() != nil; !moved && !supervised {
		awaitStop(ctx, pool, "", banyan.PID{})
	}
}
