// SPDX-License-Identifier: Apache-2.0

package db

// Version returns the version that the commit assigned to the rows that the transaction wrote, for use with
// [Table.Unchanged]. Call it in a function passed to [Tx.OnCommit]; before the commit it returns 0. The result is
// not meaningful if the transaction spans several groups.
func (tx *Tx) Version() uint64 { return tx.version }

// Unchanged makes the commit of tx conditional on the row with key k still having the given version, a result of
// [Tx.Version]. It does not read the row, which suits rows that have a single writer. If the row has changed, the
// transaction's function runs again, and must then read the row instead.
func (t *Table[K, V]) Unchanged(tx *Tx, k K, version uint64) error {
	return t.core.unchanged(tx, t.at(k), version)
}

func (t *untypedTable) unchanged(tx *Tx, key []byte, version uint64) error {
	if err := t.use(tx, key); err != nil {
		return err
	}
	p, err := tx.part(tx.layout().GroupOf(key))
	if err == nil {
		p.read(key, version)
	}
	return err
}
