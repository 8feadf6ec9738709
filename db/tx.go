// SPDX-License-Identifier: Apache-2.0

package db

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/db/internal/twophase"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/external"
)

// Tx is a transaction, for the function that DB.Update or DB.View runs and for no longer.
type Tx struct {
	db       *DB
	ctx      context.Context
	readOnly bool
	done     bool
	start    uint64 // when it was first tried: of two that are in each other's way the older one goes first

	routing  *txn.Layout             // see layout
	parts    map[uint64]*part        // by group
	reading  twophase.Reading        // the groups that it has confirmed
	stale    bool                    // it reads what is here, whether anybody vouches for it or not
	fresh    bool                    // it reads the newest state, though it is checked when it commits
	still    []uint64                // groups that writers are held up in while their views are opened
	narrow   bool                    // its ranges lie in one slot each
	lazy     bool                    // see txn.Entry.Lazy
	blind    bool                    // it may not open a view
	uncached bool                    // it adds no rows to the cache
	long     bool                    // it is a backup
	only     func(group uint64) bool // the groups that its ranges cover; nil: all
	after    []func()

	statements []external.Statement // commit with it, on an external engine
	lostAt     *time.Time           // the last loss of commits that the node knew of when Update began

	runner atomic.Uintptr // the goroutine that runs its function, or 0
	nested scope
	undo   []overwritten // of the writes in nested

	nonePending []uint32 // the indexes in which it has found no pending entry

	work      attemptWork
	submitted bool // its function has succeeded, and its commit has begun

	version uint64 // of what it has written, for after
}

// Context is the transaction's, with its deadline. A post, a job or a workflow command with it, or with a context derived
// from it, takes effect once, and only if the transaction commits. On the goroutine of the transaction's function, that
// holds for any context; other goroutines need this one. Calls and casts are repeated with each attempt.
//
// After the commit, as in [Tx.OnCommit], it is an ordinary context, which may be canceled when Update returns. After an
// attempt that has not committed, posts and jobs with it fail with [ErrTxDone].
//
// The work of a nested transaction that fails is dropped with its writes, unless it has the context of the outer one.
// Work is part of the commit also after [ErrUnknown].
//
// A workflow command, a job with a name or a key, and the cancellation of a job are delivered as posts. Except for a
// job without a name, Update waits up to two seconds for them to be handled, so that the next call finds the run or the
// job. It does not wait again in a handler that runs again. Their receiver cannot make the transaction fail:
//
//   - A command for a run that had already finished returns workflow.ErrFinished.
//   - The cancellation of a run that has not been started is kept for it.
//   - A signal waits while its run has too many unread signals.
//   - An idempotency key that was used for another message leaves a dead letter when the post arrives.
func (tx *Tx) Context() context.Context {
	return context.WithValue(cmp.Or(tx.nested.ctx, tx.ctx), txKey{}, tx)
}

// OnCommit runs f once the transaction is committed, on the goroutine that called Update and before it returns: the place for messages. If the
// process dies in between, f does not run.
func (tx *Tx) OnCommit(f func()) { tx.after = append(tx.after, f) }

func (tx *Tx) usable() error {
	if tx.done {
		return ErrTxDone
	}
	select {
	case <-databaseOf(tx.db).closed:
		return ErrClosed
	default:
	}
	if tx.nested.ctx != nil {
		return cmp.Or(tx.ctx.Err(), tx.nested.ctx.Err())
	}
	return tx.ctx.Err()
}

// end closes the views.
func (tx *Tx) end() {
	for _, p := range tx.parts {
		if p.view != nil {
			p.view.close()
		}
	}
	tx.done = true
}

// get reads a row, the transaction's own writes included, and remembers that it was read. The caller must not change
// the value.
func (tx *Tx) get(key []byte) (value []byte, ok bool, err error) {
	r, ok, err := tx.getRow(key)
	return r.value, ok, err
}

// getRow is get for the whole row.
func (tx *Tx) getRow(key []byte) (r row, ok bool, err error) {
	if err := tx.usable(); err != nil {
		return row{}, false, err
	}
	p, err := tx.part(tx.layout().GroupOf(key))
	if err != nil {
		return row{}, false, err
	}
	w, mine := p.writes[string(key)]
	if mine && !w.Add {
		return row{key: key, value: w.Value}, !w.Delete, nil
	}
	if err := tx.open(p); err != nil {
		return row{}, false, err
	}
	if r, err = p.view.get(tx.ctx, key); err != nil {
		return row{}, false, err
	}
	p.read(key, r.version)
	if w.Add {
		sum, err := txn.Sum(r.value, w.By)
		return row{key: key, value: sum}, true, err
	}
	return r, r.version != 0, nil
}

func (tx *Tx) write(w txn.Write) error {
	if err := tx.usable(); err != nil {
		return err
	}
	if tx.readOnly || tx.nested.readOnly {
		return ErrReadOnly
	}
	p, err := tx.part(tx.layout().GroupOf(w.Key))
	if err != nil {
		return err
	}
	if tx.nested.ctx != nil {
		was, existed := p.writes[string(w.Key)]
		tx.undo = append(tx.undo, overwritten{p, string(w.Key), was, existed})
	}
	p.write(w)
	return nil
}
