// SPDX-License-Identifier: Apache-2.0

package host

import "slices"

// RaftVoters are the voters of a group as raft has them here.
func (c *Core) RaftVoters(group uint64) (list []uint64) {
	for id := range c.groups[group].rn.Status().Config.Voters.IDs() {
		list = append(list, id)
	}
	slices.Sort(list)
	return list
}

// Truncation is the progress of a truncation, FollowerTicks how long it waits for followers.
type Truncation = truncation

const FollowerTicks = followerTicks

// TryTruncate makes one attempt of Host.Truncate.
func (c *Core) TryTruncate(t *Truncation, done func(again bool, err error)) { c.truncate(t, done) }
