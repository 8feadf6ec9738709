// SPDX-License-Identifier: Apache-2.0

package host_test

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/banyan-go/banyan/db/internal/host"
)

// A sender that was started anew uses the number of a stream again. Its chunk does not go on with the older snapshot.
func TestChunkOfAnotherSnapshotIsRefused(t *testing.T) {
	tr := newThree(t, 1)
	tr.ticks(30)
	lead := tr.leader(1)
	behind := lead%3 + 1
	tr.lost = func(_, to uint64, m *host.Message) bool {
		return to == behind && m != nil && m.Kind == host.KindRaft && len(m.Raft.GetEntries()) > 0
	}
	for range 10 {
		tr.propose(1)
	}
	tr.cores[lead-1].Flush(nil) // its log is cut
	var begun *host.Message
	forged, refused := false, false
	tr.lost = func(_, to uint64, m *host.Message) bool {
		switch {
		case m == nil:
		case m.Kind == host.KindChunkOK && m.Seq == 2:
			refused = refused || m.Refused
		case to != behind || forged:
		case m.Kind == host.KindChunk:
			m.Last = false // the rest never comes
			begun = new(*m)
		case begun != nil: // whatever is sent next gives way to the last chunk of a newer snapshot
			old, meta := begun.Raft, begun.Raft.GetSnapshot().GetMetadata()
			*m, forged = *begun, true
			m.Seq, m.Last, m.Data = 2, true, nil
			m.Raft = &pb.Message{Type: old.Type, To: old.To, From: old.From, Term: old.Term, Snapshot: &pb.Snapshot{
				Metadata: &pb.SnapshotMetadata{ConfState: meta.ConfState, Index: new(meta.GetIndex() + 1), Term: meta.Term}}}
		default:
			return len(m.Raft.GetEntries()) > 0
		}
		return false
	}
	tr.ticks(100)
	if !forged || !refused {
		t.Fatalf("the chunk was sent: %v, refused: %v", forged, refused)
	}
	want, _ := tr.cores[lead-1].Status(1)
	if got, _ := tr.cores[behind-1].Status(1); got.Applied != want.Applied {
		t.Errorf("the replica has not caught up: %+v", got)
	}
}
