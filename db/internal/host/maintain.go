// SPDX-License-Identifier: Apache-2.0

package host

import "github.com/banyan-go/banyan/db/internal/raftlog"

// maintain flushes the state when enough has been appended, so that logs can be cut.
func (c *Core) maintain() {
	if c.flushing || c.appended < c.cfg.FlushBytes {
		return
	}
	c.Flush(nil)
}

// Flush makes what has been applied durable and cuts the logs; done, if not nil, is called afterwards.
func (c *Core) Flush(done func()) {
	c.flushing, c.appended = true, 0
	marks := map[*replica]uint64{}
	for _, r := range c.order {
		marks[r] = r.queued
	}
	a := &Apply{c: c, flush: true}
	a.done = func() {
		c.flushing = false
		for _, r := range c.order {
			if m, ok := marks[r]; ok && r.rn != nil {
				r.durable = max(r.durable, min(m, r.applied.Index))
			}
			c.cut(r)
		}
		if done != nil {
			done()
		}
	}
	c.applies = append(c.applies, a)
}

// cut drops the part of a log that is durable in the state and that nobody is likely to ask for.
func (c *Core) cut(r *replica) {
	if r.rn == nil || r.paused {
		return
	}
	needed := c.needed(r)
	to := max(r.applied.Index-min(r.applied.Index, c.cfg.KeepEntries), min(r.size.before(c.cfg.KeepBytes), needed))
	if c.cfg.RetainBytes > 0 {
		to = min(to, max(needed, r.size.before(c.cfg.RetainBytes)))
	}
	c.cutTo(r, min(to, r.durable)) // R2
}

// cutTo drops the entries up to and including an index, which must be durable in the state.
func (c *Core) cutTo(r *replica, to uint64) {
	if to <= r.log.Start().Index {
		return
	}
	term, err := r.log.Term(to)
	if err != nil {
		c.fail(err)
		return
	}
	m := raftlog.Mark{Index: to, Term: term}
	r.log.Cut(m)
	r.size.cut(to)
	c.write(&item{r: r, write: raftlog.Write{CutTo: &m}})
}
