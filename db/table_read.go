// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// lookup returns the value of a row, or nil if there is none.
func (t *untypedTable) lookup(tx *Tx, key []byte) (typedPointer, error) {
	if err := t.use(tx, key); err != nil {
		return nil, err
	}
	value, ok, err := tx.get(key)
	if err != nil || !ok {
		return nil, err
	}
	return t.decodeValue(value)
}

// scan yields the rows between two stored keys. A nil key leaves that end open.
func (t *untypedTable) scan(tx *Tx, from, to []byte, backward bool, yield func(key, value []byte) bool) error {
	var ranges []txn.Scan
	if tx.narrow {
		ranges = []txn.Scan{{From: from}}
	} else {
		ranges = t.ranges(tx.layout())
	}
	if tx.only != nil {
		ranges = slices.DeleteFunc(ranges, func(s txn.Scan) bool { return !tx.only(tx.layout().GroupOf(s.From)) })
	}
	for i := range ranges {
		s := &ranges[i]
		if from != nil {
			s.From = txn.SameSlot(from, s.From)
		}
		if to != nil {
			s.To = txn.SameSlot(to, s.From)
		}
		if err := t.use(tx, s.From); err != nil {
			return err
		}
		if bytes.Compare(s.From, s.To) >= 0 {
			return nil
		}
	}
	return tx.rows(ranges, backward, yield)
}
