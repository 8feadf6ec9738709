// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Add adds to a row that is a number; one that is not there counts as 0. Nothing is read: transactions that only add to a row do not conflict with each other, however many
// they are, and the row is what they come to. Who reads the row in the same transaction conflicts with them as ever. Sums that an int64 cannot hold wrap
// around. On a table with an index, Add reads and writes the row.
func Add[K any, V ~int | ~int64](tx *Tx, t *Table[K, V], k K, by V) error {
	key := t.at(k)
	r, err := t.core.revisedFor(tx, key)
	if err != nil {
		return err
	}
	if t.core.isIndexed(r) {
		v, err := t.Get(tx, k)
		if err != nil {
			return err
		}
		return t.Put(tx, k, v+by)
	}
	if t.core.readBack.remedies != nil {
		if err := checkCounter(by); err != nil {
			return tableError(t.core.name, err)
		}
	}
	return tx.add(key, int64(by))
}

// checkAdded returns an error if the transaction was refused at key because it adds to a row that is not an integer.
func (tx *Tx) checkAdded(key []byte) error {
	if len(key) == 0 || !slices.ContainsFunc(tx.sorted(), func(p *part) bool { return p.writes[string(key)].Add }) {
		return nil
	}
	err := databaseOf(tx.db).view(tx.ctx, func(view *Tx) error {
		value, _, err := view.get(key)
		if err == nil {
			_, err = txn.Sum(value, 0)
		}
		return err
	})
	if errors.Is(err, txn.ErrNoCounter) {
		return fmt.Errorf("db: add to the row with key %x: %w; convert the table with db.Convert", key, err)
	}
	return nil // the next attempt meets any other error
}

// add puts an addition on top of what the transaction has written.
func (tx *Tx) add(key []byte, by int64) error {
	if err := tx.usable(); err != nil {
		return err
	}
	p, err := tx.part(tx.layout().GroupOf(key))
	if err != nil {
		return err
	}
	w, mine := p.writes[string(key)]
	switch {
	case !mine:
		w = txn.Write{Key: key, Add: true, By: by}
	case w.Add:
		w.By += by
	default: // a Delete has no value, which counts as 0
		if w.Value, err = txn.Sum(w.Value, by); err != nil {
			return err
		}
		w.Delete = false
	}
	return tx.write(w)
}
