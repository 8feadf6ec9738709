// SPDX-License-Identifier: Apache-2.0

package db

// Two functions that agree on all stored rows may still differ on new ones. So one function of an index leads: the one
// whose executable has opened the table last. Any other function marks the rows that it indexes as unchecked. The
// leader indexes those again, and logs a difference. If no leader does that, another function takes the lead.

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
)

const (
	// checkEvery is the time between two rounds of a table in use that has had several functions.
	checkEvery = 15 * time.Second
	// leaderTimeout is how long a row may be unchecked until the leader is taken for gone.
	leaderTimeout = 5 * time.Minute
)

// appendUnchecked appends the write that marks a row which x indexes, unless x leads.
func (k indexKeys) appendUnchecked(writes []txn.Write, s *storedIndex, x *index, row []byte) []txn.Write {
	if s.Complete == 0 || s.isLedBy(x) {
		return writes
	}
	return append(writes, txn.Write{Key: k.unchecked(row), Value: timeStamp()})
}

// mayHaveUnchecked reports whether a declared index has had another function, or lacks its leader.
func (t *untypedTable) mayHaveUnchecked() bool {
	return slices.ContainsFunc(t.newest.Load().Indexes, func(s storedIndex) bool {
		x := t.functionFor(&s)
		return x != nil && (len(s.Functions) > 1 || !s.isLedBy(x))
	})
}

// checkRows indexes the unchecked rows again if the function of w leads. Otherwise it reports whether it should.
func (t *untypedTable) checkRows(ctx context.Context, w indexWork) (leaderless bool, err error) {
	d := databaseOf(t.db)
	var difference error
	for _, rest := range t.ranges(d.layout.get()) {
		slot := binary.BigEndian.Uint16(rest.From[1:])
		rest.From, rest.To = w.keys.key(slot, letterUnchecked, nil, nil), w.keys.key(slot, letterUnchecked+1, nil, nil)
		for more := true; more; {
			rows, oldest, err := t.firstUnchecked(ctx, rest)
			if err != nil {
				return false, err
			}
			if !w.stored.isLedBy(w.index) {
				leaderless = leaderless || oldest > leaderTimeout
				break
			}
			if err := t.indexRows(ctx, w, rows, uncheckedRows, &difference); err != nil {
				return false, err
			}
			more = len(rows) == sweepRows
			if more {
				rest.From = append(txn.SameSlot(w.keys.unchecked(rows[len(rows)-1]), rest.From), 0)
			}
		}
	}
	if difference != nil {
		d.logger().Error("index entries of another build were corrected", "table", t.name, "error", difference)
	}
	return leaderless, nil
}

// firstUnchecked returns the keys of the rows of the first marks in a range, and the age of the oldest.
func (t *untypedTable) firstUnchecked(ctx context.Context, marks txn.Scan) (rows [][]byte, oldest time.Duration, err error) {
	err = databaseOf(t.db).peek(ctx, func(tx *Tx) error {
		if l := tx.layout(); l.GroupOf(marks.From) != l.GroupOfSlot(binary.BigEndian.Uint16(marks.From[1:])+marks.More) {
			return errGroupSplit
		}
		return tx.rows([]txn.Scan{marks}, false, func(key, stamp []byte) bool {
			row := txn.Prefix(binary.BigEndian.Uint16(key[1:]), t.id)
			rows = append(rows, append(row, key[txn.PrefixLen+1:]...))
			oldest = max(oldest, ageOf(stamp))
			return len(rows) < sweepRows
		})
	})
	return rows, oldest, err
}
