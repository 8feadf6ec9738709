// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// lookup returns the value of a row, or nil if there is none.
func (t *untypedTable) lookup(tx *Tx, key []byte) (typedPointer, error) {
	if err := t.use(tx, key); err != nil {
		return nil, err
	}
	r, ok, err := tx.getRow(key)
	if err != nil || !ok {
		return nil, err
	}
	return t.valueOf(r)
}

// bounds are stored keys of a table. A nil key leaves that end open.
type bounds struct {
	from, to []byte
	slot     []byte // any key of the only slot to read; nil for all slots
}

// only narrows the bounds to one key, which is a partition of its own in a table that is Partitioned.
func (b bounds) only(key []byte) bounds {
	if b.from == nil || compareInner(b.from, key) < 0 {
		b.from = key
	}
	if next := append(bytes.Clone(key), 0); b.to == nil || compareInner(next, b.to) < 0 {
		b.to = next
	}
	b.slot = key
	return b
}

// scan yields the rows that are within bounds when it begins, each as the transaction sees it when its turn comes.
func (t *untypedTable) scan(tx *Tx, b bounds, backward bool, yield func(row) bool) error {
	if tx.narrow {
		b.slot = b.from
	}
	var ranges []txn.Scan
	if b.slot != nil {
		prefix := b.slot[:txn.PrefixLen:txn.PrefixLen]
		ranges = []txn.Scan{{From: prefix, To: txn.After(prefix)}}
	} else {
		ranges = t.ranges(tx.layout())
	}
	if tx.only != nil {
		ranges = slices.DeleteFunc(ranges, func(s txn.Scan) bool { return !tx.only(tx.layout().GroupOf(s.From)) })
	}
	if tx.readOnly { // it reads the marks, which would open one view after the other
		if _, err := tx.openRanges(ranges); err != nil {
			return err
		}
	}
	for i := range ranges {
		s := &ranges[i]
		if b.from != nil {
			s.From = txn.SameSlot(b.from, s.From)
		}
		if b.to != nil {
			s.To = txn.SameSlot(b.to, s.From)
		}
		if err := t.use(tx, s.From); err != nil {
			return err
		}
		if bytes.Compare(s.From, s.To) >= 0 {
			return nil
		}
	}
	if tx.readOnly {
		return tx.eachRow(ranges, backward, yield)
	}
	var failed error
	err := tx.eachRow(ranges, backward, func(r row) bool {
		if _, written := tx.ownWrite(r.key); !written {
			return yield(r)
		}
		// eachRow has the writes from before the iteration, and yield may have made more.
		current, exists, err := tx.getRow(r.key)
		failed = err
		return err == nil && (!exists || yield(current))
	})
	return cmp.Or(failed, err)
}
