// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// met remembers since when transactions of others have been in the way. It is about who has patience, and for how long; what happens to a transaction is decided
// in the log where its record is.
type met struct {
	mu    sync.Mutex
	since map[txn.Holder]time.Time
}

// soFar reports how long a transaction has been in the way.
func (m *met) soFar(h txn.Holder, now time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	h.Record = 0 // a hold has another in each group, but only one timeout
	since, ok := m.since[h]
	if !ok {
		if m.since == nil || len(m.since) >= 4096 { // whoever is forgotten has more time
			m.since = map[txn.Holder]time.Time{}
		}
		m.since[h] = now
		return 0
	}
	return now.Sub(since)
}

// forget drops a transaction that has ended in a group. It keeps a hold, which may remain in other groups.
func (m *met) forget(h txn.Holder, group uint64) {
	if h.Record == group {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	h.Record = 0
	delete(m.since, h)
}

// push clears a transaction out of the way of one that began at start, in a group: if it has ended, its part there is resolved; if not, it is ended if it is the
// younger one, or has been in the way for too long. Prepared says that it is still there.
func (c *Coordinator) push(ctx context.Context, h txn.Holder, group, start uint64) (txn.Verdict, error) {
	if h.Start <= start && c.met.soFar(h, c.Now()) < c.timeoutOf(h, group) {
		return c.ask(ctx, h, group)
	}
	return c.End(ctx, h, group)
}

// End ends a transaction that is not decided yet, and resolves its part in a group.
func (c *Coordinator) End(ctx context.Context, h txn.Holder, group uint64) (txn.Verdict, error) {
	out, err := c.close(ctx, h.Record, h.Session, h.Seq)
	if err != nil {
		return 0, err
	}
	c.met.forget(h, group)
	return out.Verdict, c.resolved(ctx, h, group, out.Verdict)
}

// ask learns how a transaction has ended; if it has, its part in a group is resolved. Prepared says that it has not.
func (c *Coordinator) ask(ctx context.Context, h txn.Holder, group uint64) (txn.Verdict, error) {
	out, err := c.known(ctx, h, h.Record)
	switch {
	case err != nil:
		return 0, err
	case !out.Known:
		return c.unrecorded(ctx, h, group)
	case out.Verdict == txn.Prepared: // a hold, which has no record
		return txn.Prepared, nil
	}
	c.met.forget(h, group)
	return out.Verdict, c.resolved(ctx, h, group, out.Verdict)
}

// unrecorded judges a transaction whose record is not there. If its part in the group is still prepared, then it is not decided, since the
// record of one that is decided is kept as long as there is such a part. If not, then it has ended meanwhile, nobody knows how any more, and who met it must look again: a Conflict.
func (c *Coordinator) unrecorded(ctx context.Context, h txn.Holder, group uint64) (txn.Verdict, error) {
	out, err := c.known(ctx, h, group)
	switch {
	case err != nil:
		return 0, err
	case out.Known && out.Verdict == txn.Prepared:
		return txn.Prepared, nil
	}
	c.met.forget(h, group)
	return txn.Conflict, nil
}

// known is what a group knows of how a transaction has ended.
func (c *Coordinator) known(ctx context.Context, h txn.Holder, group uint64) (txn.Seen, error) {
	return c.consult(ctx, group, &txn.Entry{Kind: txn.KindClose, Session: h.Session, Seq: h.Seq})
}

func (c *Coordinator) resolved(ctx context.Context, h txn.Holder, group uint64, verdict txn.Verdict) error {
	_, err := c.resolve(ctx, group, h, verdict == txn.Committed)
	return err
}

// resolve writes what a transaction has prepared in a group, or gives it up.
func (c *Coordinator) resolve(ctx context.Context, group uint64, h txn.Holder, commit bool) (txn.Outcome, error) {
	return c.proposeIn(ctx, group, &txn.Entry{Kind: txn.KindResolve, Session: h.Session, Seq: h.Seq, Commit: commit})
}

// EndSessions ends the sessions that ended picks in groups. With alive, a process may still use them.
func (c *Coordinator) EndSessions(ctx context.Context, groups []uint64, ended func(txn.Session) bool, alive bool) error {
	if alive {
		sealed, err := c.Seal(ctx, groups, ended)
		if err != nil {
			return err
		}
		ended = func(s txn.Session) bool { return sealed[s] }
	}
	return c.Forget(ctx, groups, ended)
}

// sessions are those that a group remembers.
func (c *Coordinator) sessions(ctx context.Context, group uint64) (list []txn.Session, err error) {
	seen, err := c.consult(ctx, group, &txn.Entry{Kind: txn.KindExpire})
	for _, h := range seen.Holders {
		list = append(list, h.Session)
	}
	return list, err
}

// Forget ends the sessions that mine picks. First all of their transactions are resolved, in all groups: as long as a part of one is somewhere, its record must not be
// forgotten. Then they are forgotten, in the groups that know them. Nobody may use them any more, unless they are sealed before: see Seal.
func (c *Coordinator) Forget(ctx context.Context, groups []uint64, mine func(txn.Session) bool) error {
	err := c.Each(ctx, len(groups), func(ctx context.Context, i int) error { return c.EndAll(ctx, groups[i], mine) })
	if err != nil {
		return err
	}
	return c.Each(ctx, len(groups), func(ctx context.Context, i int) error {
		old, err := c.sessions(ctx, groups[i])
		if err != nil {
			return err
		}
		for _, s := range old {
			if !mine(s) {
				continue
			}
			if err := c.expire(ctx, groups[i], s); err != nil {
				return err
			}
		}
		return nil
	})
}

// Seal lets the sessions that mine picks, of those that any of the groups knows, begin nothing new in all of them. It returns which they are: those may be
// forgotten, though a process still uses them. Without it, such a process might commit what Forget has looked for already.
func (c *Coordinator) Seal(ctx context.Context, groups []uint64, mine func(txn.Session) bool) (map[txn.Session]bool, error) {
	known := make([][]txn.Session, len(groups))
	err := c.Each(ctx, len(groups), func(ctx context.Context, i int) (err error) {
		known[i], err = c.sessions(ctx, groups[i])
		return err
	})
	if err != nil {
		return nil, err
	}
	sealed := map[txn.Session]bool{}
	for _, s := range slices.Concat(known...) {
		if !mine(s) || sealed[s] {
			continue
		}
		sealed[s] = true
		err := c.Each(ctx, len(groups), func(ctx context.Context, i int) error {
			_, err := c.proposeIn(ctx, groups[i], &txn.Entry{Kind: txn.KindSeal, Session: s})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return sealed, nil
}

// EndAll ends what sessions have prepared in a group.
func (c *Coordinator) EndAll(ctx context.Context, group uint64, mine func(txn.Session) bool) error {
	open, err := c.prepared(ctx, group)
	if err != nil {
		return err
	}
	for _, h := range open {
		if !mine(h.Session) {
			continue
		}
		if _, err := c.End(ctx, h, group); err != nil {
			return err
		}
	}
	return nil
}

// expire lets a group forget a session.
func (c *Coordinator) expire(ctx context.Context, group uint64, session txn.Session) error {
	out, err := c.proposeIn(ctx, group, &txn.Entry{Kind: txn.KindExpire, Session: session})
	if err == nil && out.Verdict != txn.Committed {
		err = fmt.Errorf("db: session %x of group %d is still in use", session, group)
	}
	return err
}
