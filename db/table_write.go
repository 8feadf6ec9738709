// SPDX-License-Identifier: Apache-2.0

package db

import (
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/db/internal/txn"
)

func (t *untypedTable) put(tx *Tx, key []byte, v typedValue) error {
	r, err := t.revisedFor(tx, key)
	if err != nil {
		return err
	}
	value, err := t.encodeValue(tx, r, key, v)
	if err != nil {
		return err
	}
	return tx.write(txn.Write{Key: key, Value: value})
}

func (t *untypedTable) create(tx *Tx, key []byte, v typedValue) error {
	existing, err := t.lookup(tx, key)
	if err != nil {
		return err
	}
	if existing != nil {
		k := reflect.New(t.keyType).Elem()
		_, _ = t.key.cut(key[txn.PrefixLen:], k) // it has just been encoded
		return fmt.Errorf("db: table %q, key %v: %w", t.name, k, ErrExists)
	}
	return t.put(tx, key, v)
}

func (t *untypedTable) delete(tx *Tx, key []byte) error {
	if err := t.use(tx, key); err != nil {
		return err
	}
	return tx.write(txn.Write{Key: key, Delete: true})
}
