// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"maps"
	"time"

	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/external"
)

// A failover may lose a commit after its node has told another about it, as with a post. The other node has lost
// nothing of its own, and would store the consequences on the new primary. So it adopts the witness of the sender: its
// commits name that too, until one of them has succeeded. That one is later in the server's log, and stands for both.

// adoptTime is how long after LastCommit its result may be adopted, and how long after that it is named. The session of
// an older witness may have been deleted.
const adoptTime = witnessTime / 3

// adoption is the latest commit of another node's session that no commit of this node has confirmed.
type adoption struct {
	seq uint64
	at  time.Time
}

// LastCommit returns the witness of all that the node has committed, or zero without an external engine. It reports
// false if the node knows that the server has lost commits.
func (internals) LastCommit(db *DB) (_ external.Witness, ok bool) {
	s := databaseOf(db).server
	if s == nil {
		return external.Witness{}, true
	}
	w := s.sessions.witnessFor(&serverSession{})
	return w, !s.leases.lost.Load()
}

// Adopt makes the further commits of the node depend on the result of another node's LastCommit, which has that age.
func (internals) Adopt(db *DB, w external.Witness, age time.Duration) {
	s := databaseOf(db).server
	if s != nil && w.Session != 0 && age < adoptTime && s.sessions.adopt(w) {
		signal(s.leases.adopted)
	}
}

func (p *sessionPool) adopt(w external.Witness) (isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.id == w.Session || p.adopted[w.Session].seq >= w.Seq {
		return false
	}
	if p.adopted == nil {
		p.adopted = map[uint64]adoption{}
	}
	p.adopted[w.Session] = adoption{w.Seq, time.Now()}
	return true
}

// peers returns the witnesses that the next commit must name. One that no commit could confirm in time is dropped: the
// node has been cut off for so long that its lease has lapsed.
func (p *sessionPool) peers() (list []external.Witness) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.adopted, func(_ uint64, a adoption) bool { return time.Since(a.at) > adoptTime })
	for session, a := range p.adopted {
		list = append(list, external.Witness{Session: session, Seq: a.seq})
	}
	return list
}

// confirm is called with mu held, when a commit that has named peers has succeeded.
func (p *sessionPool) confirm(peers []external.Witness) {
	for _, w := range peers {
		if p.adopted[w.Session].seq <= w.Seq {
			delete(p.adopted, w.Session)
		}
	}
}

// confirmAdopted makes an empty commit for witnesses that no other has named, because a handler is slow.
func (l *serverLeases) confirmAdopted() {
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-l.adopted:
		}
		if !backoff.Sleep(l.ctx, adoptTime/4) {
			return
		}
		if len(l.s.sessions.peers()) > 0 {
			ctx, cancel := context.WithTimeout(l.ctx, adoptTime/2)
			_, _ = l.s.send(ctx, &external.Commit{}, l.lost.Load) // it reports a loss itself, and see peers
			cancel()
		}
	}
}
