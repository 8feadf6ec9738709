// SPDX-License-Identifier: Apache-2.0

package host_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/host"
)

// TestRemovedForGood: replicas are removed, and end. The power of the one that is left goes at once: it knows
// afterwards that it needs none of them.
func TestRemovedForGood(t *testing.T) {
	c := &three{t: t, frames: map[[2]uint64]int{}}
	var disks []*vfs.MemFS
	for node := uint64(1); node <= 3; node++ {
		disks = append(disks, vfs.NewCrashableMem())
		core, log := openCore(t, disks[node-1], "", node, 2)
		c.cores, c.logs = append(c.cores, core), append(c.logs, log)
	}
	createAll(t, c.cores, c.logs, 1)
	c.ticks(30)
	const left = 2
	if lead := c.leader(1); lead != left {
		if err := c.cores[lead-1].Transfer(1, left); err != nil {
			t.Fatal(err)
		}
		c.settle()
	}
	c.cores[left-1].Change(1, host.Change{Remove: []uint64{1, 3}}, func(r host.Result) {
		if r.Err != nil {
			t.Error(r.Err)
		}
	})
	c.ticks(50)
	for _, node := range []int{1, 3} {
		if st, there := c.cores[node-1].Status(1); there {
			t.Fatalf("the replica of node %d is still there: %+v", node, st)
		}
	}
	core, _ := openCore(t, disks[left-1].CrashClone(vfs.CrashCloneCfg{}), "", left, 2)
	c.cores[left-1] = core
	c.ticks(60)
	if st, _ := core.Status(1); !st.Leading {
		t.Errorf("nobody leads: %+v", st)
	}
}

// The leader applies a removal and fails before the others learn that it is committed. They need the vote of the
// removed replica to elect a leader.
func TestRemovedReplicaVotesUntilRemovalIsKnown(t *testing.T) {
	tr := newQuietThree(t)
	lead := tr.leader(1)
	removed, left := lead%3+1, (lead+1)%3+1
	applied := func() bool {
		st, _ := tr.cores[lead-1].Status(1)
		return len(st.Conf.Members) == 2 && !st.Conf.Joint()
	}
	tr.lost = func(from, to uint64, m *host.Message) bool {
		st, _ := tr.cores[left-1].Status(1)
		return m != nil && from == lead && to == left && m.Raft.GetCommit() > st.Applied.Index &&
			m.Raft.GetCommit() == st.Last.Index && len(m.Raft.GetEntries()) == 0 && (applied() || st.Conf.Joint())
	}
	tr.cores[lead-1].Change(1, host.Change{Remove: []uint64{removed}}, func(host.Result) {})
	tr.ticks(5)
	if st, _ := tr.cores[left-1].Status(1); !applied() || len(st.Conf.Members) != 3 {
		t.Fatalf("the leader has applied the removal: %v; the other member has %+v", applied(), st.Conf)
	}
	tr.cores[lead-1].Receive(&host.Frame{From: removed, To: lead, Store: tr.logs[removed-1].ID(), Boot: tr.logs[removed-1].Boot(),
		Messages: []host.Message{{Kind: host.KindWake, Group: 1, From: removed, To: lead}}})
	tr.settle()
	if st, ok := tr.cores[removed-1].Status(1); !ok || st.Refused != "" {
		t.Fatalf("the removed replica is gone while a member needs its vote: %+v", st)
	}
	tr.lost = nil
	tr.ticks(60)
	if st, ok := tr.cores[removed-1].Status(1); ok {
		t.Errorf("the removed replica stays: %+v", st)
	}
}
