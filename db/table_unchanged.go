// SPDX-License-Identifier: Apache-2.0

package db

// Version is what a committed transaction gave the row that it has written, for functions of OnCommit; 0 before. With
// rows in several groups it is of no use.
func (tx *Tx) Version() uint64 { return tx.version }

// Unchanged makes a transaction depend on it that a row is still the one that a transaction of that Version has
// written. Nothing is read for that, so it is for rows that one writer alone changes. If the row is another one, the
// transaction's function runs again: it must read the row then.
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
