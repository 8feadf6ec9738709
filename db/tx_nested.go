// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/goid"
	"github.com/banyan-go/banyan/internal/txwork"
)

// An Update inside a running transaction must not commit on its own: each retry of the outer one would commit it again.

// txKey is the context key of the *Tx whose Context it is.
type txKey struct{}

// scope is the innermost nested Update or View of a transaction. It is zero outside of one.
type scope struct {
	ctx      context.Context
	readOnly bool
	nesting  *nesting
}

// overwritten undoes one write of a nested Update.
type overwritten struct {
	part    *part
	key     string
	was     txn.Write
	existed bool
}

// run calls the function of a transaction, and writes the work that it has started.
func (tx *Tx) run(fn func(*Tx) error) error {
	tx.runner.Store(goid.ID())
	tx.work.open()
	returned := false
	defer func() {
		tx.runner.Store(0)
		if !returned { // a panic, so nothing else reports the outcome
			tx.work.close()
			_ = tx.work.finish(txwork.RolledBack) // work that is dropped has no errors
		}
	}()
	err := fn(tx)
	tx.work.close()
	if err == nil {
		err = tx.work.write()
	}
	returned = true
	return err
}

// enclosing returns the transaction that an Update or View with ctx joins, or nil.
func (d *database) enclosing(ctx context.Context) (*Tx, error) {
	outer := runningHere()
	if outer == nil {
		outer, _ = ctx.Value(txKey{}).(*Tx)
	}
	if outer == nil {
		return nil, nil
	}
	const remedy = "call it after the transaction, or from Tx.OnCommit"
	switch runner := outer.runner.Load(); {
	case runner == 0:
		return nil, nil
	case runner != goid.ID():
		return nil, fmt.Errorf("db: Update cannot join a transaction of another goroutine: %s: %w", remedy, errors.ErrUnsupported)
	case outer.db != d.DB:
		return nil, fmt.Errorf("db: Update cannot join a transaction of another database: %s: %w", remedy, errors.ErrUnsupported)
	}
	return outer, nil
}

// nest runs fn as a part of the transaction. If it fails, its writes are undone. Its reads stay conditions of the
// commit, because the caller acts on the error.
func (tx *Tx) nest(inner scope, fn func(*Tx) error) error {
	outer := tx.nested
	if !inner.readOnly && (tx.readOnly || outer.readOnly) {
		return fmt.Errorf("db: Update cannot join a View: make that an Update, or write after it: %w", ErrReadOnly)
	}
	writes, callbacks, statements := len(tx.undo), len(tx.after), len(tx.statements)
	succeeded := false
	inner.nesting = &nesting{tx: tx, parent: outer.nesting}
	inner.ctx = context.WithValue(inner.ctx, nestingKey{}, inner.nesting)
	tx.nested = inner
	defer func() { // also after a panic, from which the outer function may recover
		tx.nested = outer
		if !succeeded {
			inner.nesting.failed.Store(true)
			tx.undoFrom(writes)
			tx.after = tx.after[:callbacks]
			tx.statements = tx.statements[:statements]
		}
		if outer.ctx == nil {
			tx.undo = nil
		}
	}()
	err := fn(tx)
	succeeded = err == nil
	return err
}

func (tx *Tx) undoFrom(first int) {
	for _, o := range slices.Backward(tx.undo[first:]) {
		if o.existed {
			o.part.writes[o.key] = o.was
		} else {
			delete(o.part.writes, o.key)
		}
	}
	tx.undo = tx.undo[:first]
}

// Update is DB.Update that never joins another transaction.
func (internals) Update(ctx context.Context, d *DB, fn func(*Tx) error) error {
	return databaseOf(d).update(ctx, fn)
}

// View is DB.View that never joins another transaction. It caches no rows: its callers keep what they load.
func (internals) View(ctx context.Context, d *DB, fn func(*Tx) error) error {
	return databaseOf(d).view(ctx, func(tx *Tx) error {
		tx.uncached = true
		return fn(tx)
	})
}
