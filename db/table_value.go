// SPDX-License-Identifier: Apache-2.0

package db

import (
	"reflect"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
)

// encodeValue returns the stored form of v, which is to be written under key. r is what revisedFor has returned.
func (t *untypedTable) encodeValue(tx *Tx, r *revised, key []byte, v typedValue) ([]byte, error) {
	value, err := etf.Marshal(v)
	if err == nil && t.readBack.remedies != nil {
		err = t.checkReadBack(v, value)
	}
	if err != nil {
		return nil, tableError(t.name, err)
	}
	return value, nil
}

func (t *untypedTable) decodeRow(key, value []byte, k, v typedPointer) error {
	rest, err := t.key.cut(key[txn.PrefixLen:], reflect.ValueOf(k).Elem())
	if err == nil && len(rest) > 0 {
		err = errKey
	}
	if err == nil {
		err = etf.Unmarshal(value, v)
	}
	if err != nil {
		return tableError(t.name, err)
	}
	return nil
}

func (t *untypedTable) decodeValue(value []byte) (typedPointer, error) {
	v := reflect.New(t.valueType).Interface()
	if err := etf.Unmarshal(value, v); err != nil {
		return nil, tableError(t.name, err)
	}
	return v, nil
}
