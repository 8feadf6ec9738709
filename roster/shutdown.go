// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"time"

	"github.com/banyan-go/banyan"
)

// Terminate stops all processes at once.
func (a *agent) Terminate(self *banyan.Self, _ error) {
	a.dir.close(self.PID())
	a.stopAll()
	a.dir.keep(a.keys)
}

// stopAll stops all processes at once, as a supervisor does, and waits for them. It tells the peers of each exit, and
// keeps sending heartbeats, so that they start no key too early.
func (a *agent) stopAll() {
	a.status = status{Joined: true, Draining: true, Stopping: true, Weight: a.status.Weight}
	deadline := time.Now().Add(a.decl.shutdown)
	for polls := 0; len(a.children) > 0; polls++ {
		late := !time.Now().Before(deadline)
		for key, c := range a.children {
			if a.interrupt(c, late) {
				delete(a.children, key)
			}
			a.announceRun(c)
		}
		a.announce = polls%int(tickInterval/stopPoll) == 0
		for _, p := range a.peers {
			p.congested = false
		}
		a.sendUpdates()
		if len(a.children) > 0 {
			time.Sleep(stopPoll)
		}
	}
}

// interrupt sends a process one exit signal, and kills it if it is late. It reports whether the child is done.
func (a *agent) interrupt(c *child, late bool) (done bool) {
	const stopped = "the roster has stopped without a drain"
	a.dropParcel(c, stopped)
	if c.phase >= starting && !c.attempt.failed.Load() {
		c.phase = stopping
		c.attempt.released.Open()
		pid := c.attempt.pid() // zero if the constructor has yet to begin; the link then stops it
		_, alive := a.node.Info(pid)
		if alive && late {
			a.kill(c)
		} else if alive && !c.interrupted {
			c.interrupted = true
			_ = banyan.SendExit(a.self, pid, banyan.ErrShutdown) // it may have exited
		}
		if !late && (alive || pid.IsZero()) {
			return false
		}
	}
	if t := c.attempt; t != nil {
		if !late && t.goroutines.Load() > 0 {
			return false
		}
		if left := t.left.Swap(nil); left != nil {
			a.keepParcel(c, contents{casts: *left})
			a.dropParcel(c, stopped)
		}
	}
	c.phase, c.ready = idle, false
	c.forgetFailures()
	return true
}
