// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"slices"
	"time"

	"github.com/banyan-go/banyan/db/internal/host"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// A replica that was removed while its node was away learns that from the members that it knows. If none of them has
// the group any more, it would wait for a leader forever, and keep its node from finding the group. So a node looks up
// the leaders of replicas that have had none for a while.

const (
	strayAfter = 3 * time.Second
	// strayWork is the number under which that is done once at a time; see member.once.
	strayWork = ^uint64(0) - 6
)

// strays has the time since which local replicas are without a leader, by group. The goroutine that tends owns it.
type strays map[uint64]time.Time

func (s strays) look(m *member, replicas []host.Status) {
	var suspects []host.Status
	for _, st := range replicas {
		switch since, known := s[st.Group]; {
		case st.Lead != 0 && st.Refused == "":
			delete(s, st.Group)
		case !known:
			s[st.Group] = time.Now()
		case time.Since(since) > strayAfter:
			suspects = append(suspects, st)
			delete(s, st.Group)
		}
	}
	if len(suspects) > 0 {
		m.once(strayWork, func(ctx context.Context) { m.dropRemoved(ctx, suspects) })
	}
}

// dropRemoved deletes those of the replicas that their groups have removed. Replica ids are never used twice.
func (m *member) dropRemoved(ctx context.Context, replicas []host.Status) {
	groups, _ := m.allGroups(ctx) // it fails only when the database closes
	for _, st := range replicas {
		if g := groups[st.Group]; st.Replica == 0 || st.Replica >= g.Next || slices.Contains(g.Replicas, st.Replica) {
			continue
		}
		logqueue.Of(m.node).Info("db: deleting a replica that its group has removed", "group", st.Group, "replica", st.Replica)
		m.db.engineOf(st.Group).host().Do(func(c *host.Core) {
			if now, ok := c.Status(st.Group); ok && now.Replica == st.Replica {
				c.Abandon(st.Group, func() {})
			}
		})
	}
}
