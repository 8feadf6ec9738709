// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Restore and Convert fill a staged table, and give it its real name when it is whole. A name has one staged table at
// a time, that of whoever came last. Tables are told apart by their numbers, which are never used again.

// stage makes an empty staged table for a name, in place of the one that may be there, if check allows it.
func (d *database) stage(ctx context.Context, name string, def definition, check func(*Tx) error) (tableRef, error) {
	return d.defineAfter(ctx, name+halfRestored, def, func(tx *Tx) error {
		if err := check(tx); err != nil {
			return err
		}
		if err := tx.drop(name + halfRestored); !errors.Is(err, ErrNoTable) {
			return err
		}
		return nil
	})
}

// current reads the definition of a table. ErrNoTable: its name is that of another table by now, or of none.
func (tx *Tx) current(ref tableRef) (definition, error) {
	def, err := tx.definition(ref.name)
	if errors.Is(err, ErrNoTable) || err == nil && def.ID != ref.id {
		err = fmt.Errorf("%w: it was dropped or created concurrently", ErrNoTable)
	}
	return def, err
}

// publish gives a staged table its real name.
func (tx *Tx) publish(staged tableRef, name string) error {
	def, err := tx.current(staged)
	if err != nil {
		return err
	}
	return errors.Join(
		tx.write(txn.Write{Key: definitionKey(name), Value: def.encode()}),
		tx.write(txn.Write{Key: definitionKey(staged.name), Delete: true}))
}

// inHalves calls write with a list, or with its parts where that is too large for one transaction.
func inHalves[T any](list []T, write func([]T) error) error {
	err := write(list)
	if n := len(list) / 2; errors.Is(err, ErrTooLarge) && n > 0 {
		err = inHalves(list[:n], write)
		if err == nil {
			err = inHalves(list[n:], write)
		}
	}
	return err
}
