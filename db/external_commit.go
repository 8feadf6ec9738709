// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/external"
)

// Every commit has a number in a session, and the server records the last one that it has applied. If the answer is
// lost, Settle bars the number and reports whether it was applied. A session whose commit could not be settled is not
// used again, so DB.Outcome can still ask.
//
// A session is replaced after sessionCommits commits. While a long query runs, the server keeps every version of the
// session's row, and each commit has to pass them all.

// serverSession belongs to one commit at a time.
type serverSession struct {
	id, seq, applied uint64
	used             time.Time
}

// sessionPool has the idle sessions, the most recently used one last.
type sessionPool struct {
	mu   sync.Mutex
	idle []*serverSession
	last serverSession // as of the last commit that was acknowledged
	// spent has the sessions that were replaced. Their field used is zero until they have ceased to be the witness.
	spent []serverSession
	// adopted has the witnesses of other nodes by their sessions: see external_peers.go.
	adopted map[uint64]adoption
	// busy limits the commits under way, and with them the number of sessions.
	busy chan struct{}
}

const (
	maxCommits     = 16
	sessionCommits = 256
	// witnessTime is longer than any request that names a witness.
	witnessTime = 3 * commitTime
)

func (p *sessionPool) take() *serverSession {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.idle) - 1
	if n < 0 || time.Since(p.idle[n].used.Round(0)) > external.SessionLife/2 {
		p.idle = nil
		return nil
	}
	s := p.idle[n]
	p.idle = p.idle[:n]
	return s
}

func (p *sessionPool) put(s *serverSession) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.seq < sessionCommits {
		p.idle = append(p.idle, s)
	} else {
		p.spent = append(p.spent, serverSession{id: s.id})
	}
}

// takeObsolete returns spent sessions that no request names any more. If the caller fails to delete them, they expire.
func (p *sessionPool) takeObsolete(now time.Time) (ids []uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := p.spent[:0]
	for _, s := range p.spent {
		if s.used.IsZero() && s.id != p.last.id {
			s.used = now
		}
		if !s.used.IsZero() && now.Sub(s.used) > witnessTime {
			ids = append(ids, s.id)
		} else {
			kept = append(kept, s)
		}
	}
	p.spent = kept
	return ids
}

func (p *sessionPool) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle, p.last, p.adopted = nil, serverSession{}, nil
}

func (p *sessionPool) committed(s *serverSession, peers []external.Witness) {
	s.applied, s.used = s.seq, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = *s
	p.confirm(peers)
}

func (p *sessionPool) witnessFor(s *serverSession) external.Witness {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.id == s.id || time.Since(p.last.used.Round(0)) > external.SessionLife/2 {
		return external.Witness{}
	}
	return external.Witness{Session: p.last.id, Seq: p.last.applied}
}

// maxCommitBytes is the limit of the embedded database, so that a program behaves alike on both.
const maxCommitBytes = 4 << 20

// historyLost returns an error that is not retried: a retry would write what was computed from the lost commits.
func (s *server) historyLost() error {
	return fmt.Errorf("db: %w: %s has lost acknowledged commits", ErrStale, s.engine.Name())
}

// precedesLoss reports whether tx may write what was computed from commits that the server has lost.
func (s *server) precedesLoss(tx *Tx) bool {
	return s.leases.lost.Load() && tx.ctx.Value(retiring{}) == nil || s.leases.lostAt.Load() != tx.lostAt
}

// commit checks what a transaction has read, and with write also applies its writes.
func (s *server) commit(tx *Tx, write bool) (txn.Outcome, error) {
	p := tx.parts[txn.MetaGroup]
	if p == nil {
		return txn.Outcome{Verdict: txn.Committed}, nil
	}
	if v, _ := p.view.(*serverView); v != nil && v.snapshot != nil {
		if v.broken && tx.ctx.Err() == nil && write { // the function has ignored an error
			return txn.Outcome{Verdict: txn.Conflict}, nil
		}
		return txn.Outcome{Verdict: txn.Committed}, nil
	}
	barred := func() bool { return write && s.precedesLoss(tx) }
	if barred() {
		return txn.Outcome{}, s.historyLost()
	}
	c := &external.Commit{}
	if write {
		c.Statements = tx.statements
		if err := s.writes(tx, p, c); err != nil {
			return txn.Outcome{}, err
		}
	}
	p.checks(c)
	out, err := s.send(tx.ctx, c, barred)
	switch {
	case err != nil && (len(p.writes) == 0 || !write):
		return txn.Outcome{}, ofRead(err)
	case err != nil:
		return txn.Outcome{}, err
	case out.Verdict != external.Committed:
		s.db.marks.forget()
		return txn.Outcome{Verdict: txn.Conflict}, nil
	}
	for _, k := range c.Deletes {
		s.leases.wrote(k.Table)
	}
	for _, put := range c.Puts {
		s.leases.wrote(put.Table)
	}
	return txn.Outcome{Verdict: txn.Committed, Version: out.Version}, nil
}

func (s *server) writes(tx *Tx, p *part, c *external.Commit) error {
	size := 0
	for _, w := range p.writes {
		k := externalKey(w.Key)
		size += len(w.Key) + len(w.Value)
		if size > maxCommitBytes {
			return fmt.Errorf("db: %w: it writes more than %d bytes", ErrTooLarge, maxCommitBytes)
		}
		switch {
		case w.Clear:
			c.Clears = append(c.Clears, externalRange(txn.Scan{From: w.Key, To: txn.After(w.Key), More: w.More}))
			continue
		case w.Delete:
			c.Deletes = append(c.Deletes, k)
			continue
		case len(k.Bytes) > external.MaxKey:
			return fmt.Errorf("db: %w: a key has %d bytes, and %s takes %d", ErrTooLarge, len(k.Bytes), s.engine.Name(), external.MaxKey)
		case w.Add:
			var err error
			w.Value, err = s.sum(tx, p, w)
			if err != nil {
				return err
			}
		}
		put := external.Put{Key: k, Value: w.Value}
		if show, ok := s.shows.Load(k.Table); ok {
			put.Shown = show.(func(key, value []byte) external.Shown)(k.Bytes, w.Value)
		}
		c.Puts = append(c.Puts, put)
	}
	return nil
}

// sum turns an addition into a read and a write.
func (s *server) sum(tx *Tx, p *part, w txn.Write) ([]byte, error) {
	r, err := (&serverView{s: s}).get(tx.ctx, w.Key)
	if err != nil {
		return nil, err
	}
	p.read(w.Key, r.version)
	sum, err := txn.Sum(r.value, w.By)
	if err != nil {
		return nil, fmt.Errorf("db: add to the row with key %x: %w; convert the table with db.Convert", w.Key, err)
	}
	return sum, nil
}

// send commits, and repeats that as long as it is known not to have been applied, and is not barred.
func (s *server) send(ctx context.Context, c *external.Commit, barred func() bool) (external.Outcome, error) {
	select {
	case s.sessions.busy <- struct{}{}:
		defer func() { <-s.sessions.busy }()
	case <-ctx.Done():
		return external.Outcome{}, s.backOff(ctx, 0, errors.New("earlier commits have not finished"))
	}
	session := s.sessions.take()
	if session == nil {
		session = &serverSession{used: time.Now()}
		obsolete := s.sessions.takeObsolete(session.used)
		err := s.retry(ctx, func(ctx context.Context) (err error) {
			session.id, err = s.engine.NewSession(ctx, obsolete...)
			return err
		})
		if err != nil {
			return external.Outcome{}, err
		}
	}
	for attempt := 0; ; attempt++ {
		session.seq++
		c.Session = session.id
		c.Seq = session.seq
		c.Applied = session.applied
		c.Peers = s.sessions.peers() // first, or their confirmation could come between the two
		c.Witness = s.sessions.witnessFor(session)
		if barred() { // the witness is gone by now, so the server would accept it
			return external.Outcome{}, s.historyLost()
		}
		out, err := s.attempt(ctx, c)
		switch {
		case errors.Is(err, ErrUnknown):
			return out, err
		case out.Verdict == external.Forgotten:
			s.leases.historyLost()
			return out, s.historyLost()
		case out.Verdict == external.Committed:
			s.sessions.committed(session, c.Peers)
		case errors.Is(err, external.ErrRefused):
			if _, own := errors.AsType[*external.StatementError](err); !own {
				err = s.failure(err)
			}
		case err != nil:
			err = s.backOff(ctx, attempt, err)
			if err == nil {
				continue
			}
		}
		s.sessions.put(session)
		return out, err
	}
}

// commitTime bounds one attempt at a commit. It may wait for locks, and for a standby.
const commitTime = 10 * time.Second

// attempt sends a commit once. An error other than an UnknownError means that it was not applied, and never will be.
func (s *server) attempt(ctx context.Context, c *external.Commit) (external.Outcome, error) {
	bound, cancel := context.WithTimeout(ctx, commitTime)
	stop := context.AfterFunc(s.rpc.ctx, cancel)
	out, err := s.engine.Commit(bound, c)
	s.stats.Count(out, err)
	stop()
	cancel()
	if err == nil || errors.Is(err, external.ErrNotApplied) || errors.Is(err, external.ErrRefused) {
		return out, err
	}
	id := TxID{seq: c.Seq}
	binary.BigEndian.PutUint64(id.session[8:], c.Session)
	version, unsettled := s.settle(ctx, id)
	switch {
	case unsettled != nil:
		return external.Outcome{}, &UnknownError{id, fmt.Errorf("%w: %s: %v", ErrUnknown, s.engine.Name(), err)}
	case version == 0:
		return external.Outcome{}, err
	}
	return external.Outcome{Verdict: external.Committed, Version: version}, nil
}

// settle returns the version of a transaction, or 0 if it was not applied and never will be.
func (s *server) settle(ctx context.Context, id TxID) (version uint64, err error) {
	err = s.retry(ctx, func(ctx context.Context) (err error) {
		version, err = s.engine.Settle(ctx, binary.BigEndian.Uint64(id.session[8:]), id.seq)
		return err
	})
	if errors.Is(err, external.ErrNoSession) {
		err = fmt.Errorf("db: transaction %v: %w permanently: %w", id, ErrUnknown, err)
	}
	return version, err
}
