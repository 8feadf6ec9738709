// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"slices"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/service"
)

// This file starts work with the context of a transaction. Each transaction also writes a row under the id of its
// effect, so the final table says which have committed, whatever their callers were told.

const commitTable = "commits"

// conflicts is how often the function of a Contended transaction runs in vain.
const conflicts = 2

var errRolledBack = errors.New("the program has rolled its transaction back")

func openCommits(ctx context.Context, s *service.Service) (_ service.Running, err error) {
	n := nodeOf(ctx)
	var opts []db.TableOption
	if n.w.scenario.Seed%2 == 0 {
		opts = append(opts, db.Partitioned())
	}
	n.commits, err = db.NewTable[int, int](ctx, s.DB, commitTable, opts...)
	return nil, err
}

// transact is cause inside a transaction.
func (a actor) transact(e *effect, m Message) error {
	n, runs := a.node, 0
	contested := -e.id
	err := n.service.DB.Update(a.ctx, func(tx *db.Tx) error {
		runs++
		n.w.locked(func() { e.lastRun = now() })
		n.w.tracef("run %d of the transaction of %s", runs, e.token)
		if _, err := n.commits.Get(tx, contested); err != nil {
			return err
		}
		inside := a
		if e.op.ID%2 == 0 { // the context that was passed to Update must join too
			inside.ctx = tx.Context()
		}
		if _, err := inside.cause(e, m); err != nil {
			return err
		}
		if e.op.has(Contended) && runs <= conflicts {
			n.overwrite(contested, runs)
		}
		if e.op.has(RolledBack) {
			return errRolledBack
		}
		return n.commits.Put(tx, e.id, runs)
	})
	if e.awaitsReceiver() && now()-e.period.from >= stall {
		n.w.locked(func() { n.w.noises = append(n.w.noises, &period{e.period.from, now(), "awaited post"}) })
	}
	return err
}

// awaitsReceiver reports whether Update waits until the work has been handled, which a pause can prevent.
func (e *effect) awaitsReceiver() bool {
	return !e.bound && e.op.Do != Post && (e.op.Do != Enqueue || e.op.keyed() || e.op.has(Named))
}

// overwrite commits a row on another goroutine, as a concurrent request would.
func (n *node) overwrite(key, value int) {
	ctx, cancel := context.WithTimeout(n.ctx, second.std())
	defer cancel()
	together([]int{key}, func(key int) {
		// If it fails, there is just no conflict.
		_ = n.service.DB.Update(ctx, func(tx *db.Tx) error { return n.commits.Put(tx, key, value) })
	})
}

func (o operator) readCommits(s *snapshot) error {
	return o.node.service.DB.View(o.ctx, func(tx *db.Tx) error {
		s.commits = map[int]bool{}
		for row, err := range o.node.commits.All(tx, db.Range[int]{}) {
			if err != nil {
				return err
			}
			s.commits[row.Key] = true
		}
		return nil
	})
}

// checkTransactions checks that no work comes from a transaction that has not committed. checkEffects and checkRuns
// check that the work of the others happens, and checkOnce and checkRounds that it happens once.
func (a *analysis) checkTransactions() {
	for _, e := range a.effects {
		if !e.op.has(Transacted) || e.period.to >= a.final.began || a.final.commits[e.id] {
			continue
		}
		if e.err == nil && !a.undone("", e.period.from, e.period.to) {
			a.report(commitLost, append(a.factsOf(e.token), string(Transacted)), "the row of %v is missing", e)
		}
		mayHaveCommitted := func(other *effect) bool {
			unseen := other.period.to >= a.final.began || a.undone("", other.period.from, other.period.to)
			return other.token == e.token && (a.final.commits[other.id] || unseen && !other.op.has(RolledBack))
		}
		if a.hasArrived(e.token) && !slices.ContainsFunc(a.effectsByOp[e.op], mayHaveCommitted) {
			a.report(uncommittedCause, append(a.factsOf(e.token), string(Transacted)), "%v has ended in %v", e, e.err)
		}
	}
}

// hasArrived reports whether the receiver of a post, a job, a start or a signal has seen it.
func (a *analysis) hasArrived(t token) bool {
	return len(a.byToken[t])+len(a.continued[t])+a.timesReceived(t) > 0
}

func (a *analysis) timesReceived(signal token) (n int) {
	for _, got := range a.received {
		if got == signal {
			n++
		}
	}
	return n
}
