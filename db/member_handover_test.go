// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// The vote on leases moves last, after that in the meta group. A node that stopped before would still be needed.
func TestHandOverLeavesNoVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 4, Options{})
		p.opts.Expect = sims(p.names[:3])
		p.start(p.names...)
		pause(t.Context(), 30*time.Second) // replicas move to all nodes
		votes := func(name string) (groups int, leases bool) {
			node := p.sim.Node(name)
			st := orPanic(At(node.Name()).Status(node.Context(t.Context())))
			for _, g := range st.Groups {
				if slices.Contains(g.Voters, st.Node) {
					groups++
				}
			}
			return groups, slices.Contains(slices.Concat(databaseOf(p.dbs[name]).leaseVoters()...), st.Node)
		}
		voter := slices.IndexFunc(p.names, func(name string) bool {
			groups, leases := votes(name)
			return groups > 0 && leases
		})
		if voter < 0 {
			t.Fatal("no node votes both in groups and on leases")
		}
		ctx, cancel := context.WithTimeout(t.Context(), voteTime)
		defer cancel()
		want(t, p.dbs[p.names[voter]].HandOverVotes(ctx), nil)
		if groups, leases := votes(p.names[voter]); groups > 0 || leases {
			t.Errorf("the node still votes in %d groups, and on leases: %v", groups, leases)
		}
	})
}
