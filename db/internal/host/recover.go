// SPDX-License-Identifier: Apache-2.0

package host

import (
	"fmt"

	"github.com/banyan-go/banyan/db/internal/raftlog"
	"github.com/banyan-go/banyan/db/internal/state"
)

// Recover lets a group go on with the replica that is here alone, and with all of its log. Its owner knows that the
// others are lost for good. The replica gets an id that none had, so that those of before have nothing to say if they
// come back after all. It writes to both stores before it returns, and may be repeated after a crash.
func (c *Core) Recover(group uint64) error {
	r := c.groups[group]
	switch {
	case c.err != nil:
		return c.err
	case r == nil || r.rn == nil || r.paused || r.ending:
		return fmt.Errorf("%w: group %d has no usable replica on this node", ErrRefused, group)
	case c.writing || len(c.pending) > 0 || len(c.applying) > 0:
		return fmt.Errorf("%w: group %d is still busy", ErrBusy, group)
	}
	conf, self, err := c.firstConf(group, []state.Member{{Replica: r.conf.Next, Node: c.cfg.Node, Store: c.cfg.Log.ID()}})
	if err != nil {
		return err
	}
	conf.Level = r.conf.Level
	if err := c.cfg.State.SetConf(group, conf); err != nil {
		return err
	}
	h := r.log.Hard()
	h.Term, h.Vote, h.Lead = max(h.Term, r.term)+1, 0, self
	w := &raftlog.Write{Log: r.log, Replica: self, Hard: &h}
	if err := c.cfg.Log.Commit(raftlog.Batch{w}, true); err != nil {
		return err
	}
	r.log.Done(w)
	r.rn, r.why, r.ending = nil, "it was recovered", true
	r.abandon(ErrUnknown)
	c.remove(r)
	return c.load(group)
}
