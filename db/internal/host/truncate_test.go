// SPDX-License-Identifier: Apache-2.0

package host_test

import (
	"testing"

	"github.com/banyan-go/banyan/db/internal/host"
)

// TestTruncateWaitsForFollowers drops the Raft messages to a follower whose node is still reachable.
func TestTruncateWaitsForFollowers(t *testing.T) {
	for name, recovers := range map[string]bool{"the follower catches up": true, "the wait expires": false} {
		t.Run(name, func(t *testing.T) {
			tr := newQuietThree(t)
			leader := tr.cores[tr.leader(1)-1]
			follower := tr.leader(1)%3 + 1
			lagging, chunks := true, 0
			tr.lost = func(_, to uint64, m *host.Message) bool {
				if m != nil && m.Kind == host.KindChunk {
					chunks++
				}
				return lagging && to == follower && m != nil
			}
			tr.propose(1)
			var truncation host.Truncation
			attempt := func() (finished bool) {
				leader.TryTruncate(&truncation, func(again bool, err error) {
					if err != nil {
						t.Error(err)
					}
					finished = !again
				})
				tr.settle()
				return finished
			}
			if attempt() {
				t.Fatal("the leader truncated entries that a reachable follower lacks")
			}
			lagging = !recovers
			if recovers {
				tr.ticks(3)
			} else {
				tr.ticks(host.FollowerTicks)
			}
			if !attempt() {
				t.Fatal("the leader still waits")
			}
			want, _ := leader.Status(1)
			if want.Start != want.Last {
				t.Errorf("the log still has the entries from %d to %d", want.Start.Index+1, want.Last.Index)
			}
			lagging = false
			tr.ticks(30)
			if got, _ := tr.cores[follower-1].Status(1); got.Applied != want.Applied || (chunks == 0) != recovers {
				t.Errorf("the follower is at %v after %d snapshot chunks, want %v", got.Applied, chunks, want.Applied)
			}
		})
	}
}
