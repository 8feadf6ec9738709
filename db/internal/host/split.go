// SPDX-License-Identifier: Apache-2.0

package host

import (
	"slices"

	"github.com/banyan-go/banyan/db/internal/raftlog"
	"github.com/banyan-go/banyan/db/internal/state"
)

// A split is an entry of the parent group. Applying it writes the state of the new group, which is flushed before the
// core gives that group a log. A replica that gets past the entry by a snapshot drops the keys of the new group, which
// then needs a snapshot of its own.
//
// Invariant: no replica here has the keys of another. So a replica is not created while one that has not split yet
// covers it, and a snapshot that covers another replica is refused.

// birthCampaigns is how often the parent's leader campaigns for the new group at intervals of one tick. The other
// members ignore it until they have applied the split.
const birthCampaigns = 10

// covered reports whether a replica here still has the keys of another group.
func (c *Core) covered(group uint64) bool {
	return slices.ContainsFunc(c.order, func(r *replica) bool {
		return r.holds && c.cfg.State.Covers(r.group, r.conf.Level, group)
	})
}

// overlaps reports whether the state of a group at a level would have the keys of another replica here.
func (c *Core) overlaps(group uint64, level uint8) bool {
	return slices.ContainsFunc(c.order, func(r *replica) bool { return c.cfg.State.Covers(group, level, r.group) })
}

// adopt starts the replicas of the groups that a has split off.
func (c *Core) adopt(a *Apply) error {
	a.r.conf.Level = max(a.r.conf.Level, a.conf.Level)
	c.cfg.Level(a.r.group, a.conf.Level)
	for _, group := range a.children {
		if err := c.load(group); err != nil {
			return err
		}
		if r := c.groups[group]; r != nil && a.r.leading {
			r.eager, r.timeout = birthCampaigns, 1
		}
	}
	return nil
}

// beginLog gives a newborn group its log. It reports false if the replica has been removed since the split.
func (c *Core) beginLog(log *raftlog.Log, at state.Applied, conf state.Conf) (bool, error) {
	i := slices.IndexFunc(conf.Members, func(m state.Member) bool { return m.Store == c.cfg.Log.ID() })
	if i < 0 || conf.Members[i].Replica <= log.Tombstone() {
		return false, nil
	}
	first := raftlog.Mark(at)
	w := &raftlog.Write{Log: log, Replica: conf.Members[i].Replica, Installed: &first,
		Hard: &raftlog.Hard{Term: at.Term, Commit: at.Index}}
	if err := c.cfg.Log.Commit(raftlog.Batch{w}, true); err != nil {
		return false, err
	}
	log.Done(w)
	return true, nil
}
