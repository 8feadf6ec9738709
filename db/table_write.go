// SPDX-License-Identifier: Apache-2.0

package db

import "github.com/banyan-go/banyan/db/internal/txn"

func (t *untypedTable) put(tx *Tx, key []byte, v typedValue) error {
	r, err := t.revisedFor(tx, key)
	if err != nil {
		return err
	}
	value, err := t.encodeValue(tx, r, key, v)
	if err != nil {
		return err
	}
	return t.write(tx, r, txn.Write{Key: key, Value: value}, v)
}

// write writes or deletes a row. v is its new value.
func (t *untypedTable) write(tx *Tx, r *revised, w txn.Write, v typedValue) error {
	if t.isIndexed(r) {
		return t.writeIndexed(tx, r, w, v)
	}
	return tx.write(w)
}

func (t *untypedTable) create(tx *Tx, key []byte, v typedValue) error {
	existing, err := t.lookup(tx, key)
	if err != nil {
		return err
	}
	if existing != nil {
		return t.rowError(key, ErrExists)
	}
	return t.put(tx, key, v)
}

func (t *untypedTable) delete(tx *Tx, key []byte) error {
	r, err := t.revisedFor(tx, key)
	if err != nil {
		return err
	}
	return t.write(tx, r, txn.Write{Key: key, Delete: true}, nil)
}
