// SPDX-License-Identifier: Apache-2.0

package route

import (
	"sync/atomic"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/route/internal/balance"
)

// TargetsChanged describes a change in a router's targets. See [OnChange].
type TargetsChanged struct {
	Joined []banyan.PID // targets that are new, or usable again
	Left   []banyan.PID // targets that were removed, or whose nodes are draining or lost
	// Keys is the estimated fraction of keys, from 0 to 1, that move to another target as a result. The keys
	// of a target that left move immediately, and those for a target that joined move during its [SlowStart].
	Keys float64
}

// OnChange returns an option that calls f when the router's targets change. It is not called for the initial
// targets. f runs in a caller that is sending a message through the router, and delays that caller. Calls to f do
// not overlap: changes that happen while it runs are merged into the next call.
func OnChange(f func(TargetsChanged)) Option { return option(func(c *config) { c.onChange = f }) }

// changes knows what of a router's targets the user has not been told. Its fields are guarded by the router's mu, but
// for waits.
type changes struct {
	now     map[banyan.PID]float64 // the weights of the targets that may be used
	told    map[banyan.PID]float64 // the same, as the user knows them; nil before the first
	waits   atomic.Bool            // now may differ from told
	telling bool
}

// note takes the open ones of the members.
func (c *changes) note(members []balance.Member[banyan.PID]) {
	c.now = make(map[banyan.PID]float64, len(members))
	for _, m := range members {
		if m.Closed {
			continue
		}
		w := max(m.Weight, 0)
		if w == 0 {
			w = 1
		}
		if _, twice := c.now[m.ID]; !twice {
			c.now[m.ID] = w
		}
	}
	if c.told == nil {
		c.told = c.now
		return
	}
	c.waits.Store(true)
}

// take gives what is to be told, and takes it for told; false if there is nothing.
func (c *changes) take() (t TargetsChanged, any bool) {
	was, joined, left := 0.0, 0.0, 0.0
	for pid, w := range c.now {
		if _, had := c.told[pid]; !had {
			t.Joined = append(t.Joined, pid)
			joined += w
		}
	}
	for pid, w := range c.told {
		was += w
		if _, has := c.now[pid]; !has {
			t.Left = append(t.Left, pid)
			left += w
		}
	}
	c.told = c.now
	is := was - left + joined
	switch {
	case was <= 0 || is <= 0:
		t.Keys = 1
	default:
		t.Keys = min(1, left/was+joined/is)
	}
	return t, len(t.Joined)+len(t.Left) > 0
}

// tellChanges calls the user's function, without mu. One caller does; what others find meanwhile is told by it.
func (r *Router[S]) tellChanges() {
	for r.news.waits.Load() {
		if !r.tellChange() {
			return
		}
	}
}

// tellChange tells one change; false if somebody else does.
func (r *Router[S]) tellChange() bool {
	r.mu.Lock()
	if r.news.telling {
		r.mu.Unlock()
		return false
	}
	r.news.waits.Store(false)
	c, any := r.news.take()
	r.news.telling = any
	r.mu.Unlock()
	if !any {
		return true
	}
	defer func() {
		r.mu.Lock()
		r.news.telling = false
		r.mu.Unlock()
	}()
	if p := guard.Call(func() { r.cfg.onChange(c) }); p != nil {
		logqueue.Of(r.node).Error("OnChange function panicked", "panic", p.Value, "stack", p.Stack)
	}
	return true
}
