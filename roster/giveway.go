// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/epmd"
	"github.com/banyan-go/banyan/internal/errno"
	"github.com/banyan-go/banyan/internal/friend"
)

// A node gives way when the others may run its keys: it stops all of its processes at once, and takes no keys until
// they have exited and its view is settled again. It finds that out in one of two ways:
//
//   - It has been outvoted for giveWayAfter. The others wait longer than that, for takeoverWait.
//   - A node that has dropped it says so, in every update until the two are in sync again. This covers a pause, after
//     which the connections may return before the node has missed them.

const (
	// giveWayAfter lets a broken connection return, and a probe find that the missing nodes are dead. It is a time and
	// not a count of ticks, because a pause must not extend it.
	giveWayAfter = time.Second

	// seedWait is how long a node that has started alone waits for seeds that do not answer. They may never have run.
	seedWait = 30 * time.Second
)

var clusterHooks = friend.Of[cluster.Cluster]()

// checkCutOff reports whether this node has been outvoted for long enough, and then gives way.
func (a *agent) checkCutOff(now time.Time) bool {
	if !a.outvoted() {
		a.outvotedSince = time.Time{}
		return false
	}
	if a.outvotedSince.IsZero() {
		a.outvotedSince = now
		a.self.SendAfter(giveWayAfter, flushNow{})
	}
	if now.Sub(a.outvotedSince) < giveWayAfter {
		return false
	}
	if !a.bothSides && !a.status.CutOff {
		a.giveWay("it is cut off from the other nodes", now)
	}
	return true
}

func (a *agent) giveWay(reason string, now time.Time) {
	if !a.givingWay && a.held > 0 {
		a.log.Warn("roster stops its keys on this node", "reason", reason, "keys", a.held)
	}
	a.givingWay = true
	a.flushSoon()
	for _, c := range a.children {
		a.stopAtOnce(c, now)
		a.dirty[c.key] = true
	}
}

// stopAtOnce stops a key without a handover: its process gets an exit signal, and is killed after its Shutdown. It is
// called again at each step of an abandoned child.
func (a *agent) stopAtOnce(c *child, now time.Time) {
	c.granted = false
	switch c.phase {
	case idle:
		return
	case claimed:
		c.abandoned = c.attempt != nil // it stays held until its goroutines have returned
		if !c.abandoned {
			a.enter(c, idle, now)
		}
		return
	case running:
		a.enter(c, stopping, now)
	}
	c.abandoned = true
	c.attempt.released.Open()
	a.abortStart(c, now)
	if now.Before(c.killAt) {
		a.wakeAt(c, c.killAt)
	}
}

// hasAbandoned reports whether a process that was stopped at once has yet to exit.
func (a *agent) hasAbandoned() bool {
	for _, c := range a.children {
		if c.abandoned && c.phase >= starting {
			return true
		}
	}
	return false
}

// probe finds out in the background whether the node of a missing peer is dead.
func (a *agent) probe(p *peer) {
	if p.probing || p.dead {
		return
	}
	p.probing = true
	pid := p.agent
	a.self.Go(func(ctx context.Context) error {
		dead := nodeExited(ctx, a.node, a.members, pid)
		hooks.Do(a.self, func() {
			p.probing, p.dead = false, dead
			a.flushSoon()
		})
		return nil
	})
}

// nodeExited reports whether the node of a process is known not to run. members may be nil.
func nodeExited(ctx context.Context, node *banyan.Node, members *cluster.Cluster, pid banyan.PID) bool {
	if members != nil {
		return clusterHooks.Exited(ctx, members, pid)
	}
	err := node.Connect(ctx, pid.Node)
	return errno.Is(err, syscall.ECONNREFUSED) || errors.Is(err, epmd.ErrNotFound)
}

// search looks for the rest of the cluster, for a node that has not joined and has no peer. Such a node may have been
// restarted, and must not take its empty roster for the truth.
type search struct {
	began     time.Time
	running   bool
	done      bool     // there is a result
	unreached []string // addresses at which other nodes may be running

	silent []banyan.Atom // members that are up, and have not said whether they run the roster
}

// mayBegin reports whether this node may join with the peers that it has.
func (a *agent) mayBegin() bool {
	if a.status.Joined || a.members == nil || len(a.names((*peer).present)) > 0 {
		a.search.done, a.search.unreached, a.search.silent = false, nil, nil
		return true
	}
	a.search.silent = a.names(func(p *peer) bool { return p.state == greeting })
	if len(a.search.silent) > 0 { // each will answer, or become suspect and be searched for
		a.search.done, a.search.unreached = false, nil
		return false
	}
	isDue := !a.search.done || a.ticked // a finished search is repeated once for each tick
	if isDue && !a.search.running {
		a.startSearch()
	}
	return a.search.done && len(a.search.unreached) == 0
}

func (a *agent) errAlone() error {
	remedy := `run "banyan node forget" for each`
	if file := clusterHooks.MemberFile(a.members); file != "" {
		remedy += ", or restart this node after deleting " + file
	}
	return fmt.Errorf("this node is alone, and nodes at %v may have the keys: restore the network or start them; "+
		"if they are gone for good, %s", a.search.unreached, remedy)
}

func (a *agent) startSearch() {
	a.search.running = true
	seeds := time.Since(a.search.began) < seedWait
	a.self.Go(func(ctx context.Context) error {
		unreached := clusterHooks.Unreached(ctx, a.members, seeds)
		hooks.Do(a.self, func() {
			a.search.running, a.search.done = false, true
			a.search.unreached = unreached
			a.checkNodes() // it may have found a member that this agent has not greeted yet
		})
		return nil
	})
}
