// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"
	"time"
)

func TestServerSessionsStayBounded(t *testing.T) {
	const perSecond = 1000
	var p sessionPool
	updates := map[uint64]int{} // the server's rows
	now := time.Now()
	for i := range uint64(1_000_000) {
		now = now.Add(time.Second / perSecond)
		s := p.take()
		if s == nil {
			s = &serverSession{id: i + 1}
			for _, id := range p.takeObsolete(now) {
				delete(updates, id)
			}
		}
		if w := p.witnessFor(s); w.Session != 0 && updates[w.Session] == 0 {
			t.Fatalf("commit %d: the witness was deleted", i)
		}
		s.seq++
		p.committed(s, nil)
		p.put(s)
		updates[s.id]++
		if updates[s.id] > sessionCommits || len(updates) > 2*perSecond*int(witnessTime/time.Second)/sessionCommits {
			t.Fatalf("commit %d: %d rows, the last with %d updates", i, len(updates), updates[s.id])
		}
	}
}
