// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// maxUnindexed bounds the rows that a query evaluates itself.
const maxUnindexed = 10_000

type indexQuery struct {
	values   valueSpan
	backward bool
	counting bool // the caller needs only the keys of the rows
	lenient  bool // a row on which the function fails has no value
}

// indexedRow is a result of a query.
type indexedRow struct {
	key  []byte       // as it is stored
	k, v typedPointer // v is nil if there is no such row
}

// unindexedRow is a result that has no entry.
type unindexedRow struct {
	indexedRow
	entry []byte // that it would have in an index that is not unique
}

func (x *index) query(tx *Tx, q indexQuery, yield func(indexedRow) bool) error {
	t, err := x.tableIn(tx)
	if err != nil {
		return err
	}
	return t.queryIndex(tx, x, q, yield)
}

func (x *index) count(tx *Tx, values valueSpan) (n int, err error) {
	err = x.query(tx, indexQuery{values: values, counting: true}, func(indexedRow) bool {
		n++
		return true
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

func (x *index) find(tx *Tx, value valueSpan) (indexedRow, error) {
	t, err := x.tableIn(tx)
	if err != nil {
		return indexedRow{}, err
	}
	var rows []indexedRow
	err = t.queryIndex(tx, x, indexQuery{values: value}, func(r indexedRow) bool {
		rows = append(rows, r)
		return len(rows) < 2
	})
	switch {
	case err != nil || len(rows) == 0:
		return indexedRow{}, err
	case len(rows) > 1:
		return indexedRow{}, tableError(t.name, t.errDuplicate(x, rows[0].key, rows[1].key))
	}
	return rows[0], nil
}

func (t *untypedTable) errDuplicate(x *index, a, b []byte) error {
	return errorAs(ErrExists, "duplicate in unique index %q: the rows with the keys %s and %s have the same value: "+
		"change or delete one", x.name, t.keyText(a), t.keyText(b))
}

// queryIndex merges the entries of an index with the rows that have none: the pending ones, or all while the index is
// not usable.
func (t *untypedTable) queryIndex(tx *Tx, x *index, q indexQuery, yield func(indexedRow) bool) error {
	t.upkeep.startIfDue(t)
	stored, scans, err := t.openIndex(tx, x, q.values)
	if err != nil {
		return err
	}
	if !q.values.only && !q.values.to.isZero() && bytes.Compare(q.values.from.bytes, q.values.to.bytes) >= 0 {
		return nil
	}
	rest, err := t.unindexedRows(tx, x, stored, q)
	if err != nil {
		return err
	}
	more := true
	var failed error
	yieldBefore := func(entry []byte) {
		for ; more && len(rest) > 0 && (entry == nil || before(rest[0].entry, entry, q.backward)); rest = rest[1:] {
			r := rest[0].indexedRow
			if _, written := tx.ownWrite(r.key); written { // perhaps during the iteration
				r, _, failed = t.matchingRow(tx, x, q, r.key)
			}
			more = failed == nil && (r.key == nil || yield(r))
		}
	}
	if stored != nil {
		keys := t.keysOf(stored)
		visit := func(entry, key []byte) bool {
			position := entry
			if keys.unique && len(rest) > 0 { // a pending row may have the same value
				position = slices.Concat(entry, key[txn.PrefixLen:])
			}
			yieldBefore(position)
			if !more {
				return false
			}
			var r indexedRow
			r, failed = t.rowOf(tx, x, keys, entry, key, q)
			if r.key != nil {
				more = yield(r)
			}
			return more && failed == nil
		}
		if err := keys.eachEntry(tx, scans, q, visit); err != nil || failed != nil {
			return cmp.Or(failed, err)
		}
	}
	yieldBefore(nil)
	return failed
}

// eachEntry yields the entries in the ranges of a query, with the stored keys of their rows.
func (k indexKeys) eachEntry(tx *Tx, scans []txn.Scan, q indexQuery, yield func(entry, row []byte) bool) error {
	if !k.unique || !q.values.only {
		return tx.rows(scans, q.backward, yield)
	}
	row, ok, err := tx.get(scans[0].From)
	if ok {
		yield(scans[0].From, row)
	}
	return err
}

// openIndex returns the stored index and the ranges of its entries, or nil if the transaction cannot rely on one.
func (t *untypedTable) openIndex(tx *Tx, x *index, values valueSpan) (*storedIndex, []txn.Scan, error) {
	r := t.newest.Load()
reopen:
	for {
		stored := r.usable(x)
		if stored == nil {
			return t.openAnyGroup(tx, x, values, r)
		}
		keys := t.keysOf(stored)
		scans := keys.entries(tx.layout(), values)
		for _, s := range append(scans, txn.Scan{From: keys.pending(nil)}) {
			group := tx.layout().GroupOf(s.From)
			m, err := tx.use(&t.tableRef, group)
			switch {
			case err != nil:
				return nil, nil, err
			case m.revision > r.Revision:
				r, err = t.revisedAt(tx, m)
				if err != nil {
					return nil, nil, err
				}
				continue reopen
			case m.revision < stored.Complete:
				databaseOf(tx.db).marks.doubt(txn.MarkKey(group, t.id))
				return nil, nil, fmt.Errorf("%w: index %q was completed later", errViewOver, x.name)
			case m.emptied:
				return nil, nil, nil
			}
		}
		return stored, scans, nil
	}
}

// openAnyGroup is openIndex if the revision known has no usable index. Another node may have completed one.
func (t *untypedTable) openAnyGroup(tx *Tx, x *index, values valueSpan, known *revised) (*storedIndex, []txn.Scan, error) {
	r, err := t.revisedFor(tx, t.ranges(tx.layout())[0].From)
	if err != nil || r.Revision == known.Revision {
		return nil, nil, err
	}
	return t.openIndex(tx, x, values)
}

// rowOf reads the row of an entry. The result is zero if that no longer matches the query.
func (t *untypedTable) rowOf(tx *Tx, x *index, keys indexKeys, entry, key []byte, q indexQuery) (indexedRow, error) {
	// A group in memory can lose its rows while that of their entries keeps those.
	if q.counting && (t.storage != RAM || t.part == "") {
		return indexedRow{key: key}, nil
	}
	r, err := t.readIndexed(tx, key)
	if err != nil {
		return indexedRow{}, err
	}
	if r.v != nil {
		value, err := x.valueOf(r.k, r.v)
		if err != nil {
			return indexedRow{}, t.rowError(key, err)
		}
		if bytes.Equal(keys.entry(value, key), entry) {
			return r, nil
		}
	}
	if _, written := tx.ownWrite(key); written { // during the iteration
		r, _, err = t.matchingRow(tx, x, q, key)
		return r, err
	}
	m, err := tx.use(&t.tableRef, tx.layout().GroupOf(key))
	if m.emptied {
		t.upkeep.start(t)
	}
	if err != nil || m.emptied {
		return indexedRow{}, err
	}
	// This is also what a transaction sees that has read its groups at different moments. That one runs again.
	return indexedRow{}, t.rowError(key, x.errChanged())
}

func (x *index) errChanged() error {
	return errorAs(ErrType, "the function of index %q returns another value than when the row was written: make it "+
		"depend only on the row, and give the index a new name if the function has changed", x.name)
}

func (tx *Tx) ownWrite(key []byte) (w txn.Write, ok bool) {
	if p := tx.parts[tx.layout().GroupOf(key)]; p != nil {
		w, ok = p.writes[string(key)]
	}
	return w, ok
}

// matchingRow reads a row and returns it with its indexed value, or zero unless it exists and matches the query.
func (t *untypedTable) matchingRow(tx *Tx, x *index, q indexQuery, key []byte) (indexedRow, indexValue, error) {
	r, err := t.readIndexed(tx, key)
	if err != nil || r.v == nil {
		return indexedRow{}, indexValue{}, err
	}
	value, err := x.valueOf(r.k, r.v)
	if err != nil && !q.lenient {
		return indexedRow{}, indexValue{}, t.rowError(key, err)
	}
	if err != nil || !q.values.has(value) {
		return indexedRow{}, indexValue{}, nil
	}
	return r, value, nil
}

func (t *untypedTable) readIndexed(tx *Tx, key []byte) (r indexedRow, err error) {
	r.key = key
	r.v, err = t.lookup(tx, key)
	if err != nil || r.v == nil {
		return r, err
	}
	r.k, err = t.decodeKey(key)
	if err != nil {
		return r, tableError(t.name, err)
	}
	return r, nil
}

// unindexedRows returns the results of a query that have no entries in stored, which may be nil, in their order.
func (t *untypedTable) unindexedRows(tx *Tx, x *index, stored *storedIndex, q indexQuery) ([]unindexedRow, error) {
	candidates, err := t.unindexedKeys(tx, stored)
	if err != nil || stored != nil && len(candidates) == 0 {
		return nil, err
	}
	if len(candidates) > maxUnindexed {
		return nil, t.upkeep.await(tx, t, x)
	}
	t.upkeep.start(t)
	keys := indexKeys{table: t}
	if stored != nil {
		keys.id = stored.ID
	}
	var rows []unindexedRow
	for _, key := range candidates {
		r, value, err := t.matchingRow(tx, x, q, key)
		if err != nil {
			return nil, err
		}
		if r.key != nil {
			rows = append(rows, unindexedRow{r, keys.entry(value, key)})
		}
	}
	slices.SortFunc(rows, func(a, b unindexedRow) int { return bytes.Compare(txn.Inner(a.entry), txn.Inner(b.entry)) })
	if q.backward {
		slices.Reverse(rows)
	}
	return rows, nil
}

// unindexedKeys returns the keys of the pending rows, or if stored is nil of all rows. It stops beyond maxUnindexed.
func (t *untypedTable) unindexedKeys(tx *Tx, stored *storedIndex) (list [][]byte, err error) {
	if stored == nil {
		err = t.scan(tx, bounds{}, false, func(r row) bool {
			list = append(list, r.key)
			return len(list) <= maxUnindexed
		})
		return list, err
	}
	if slices.Contains(tx.nonePending, stored.ID) {
		return nil, nil
	}
	err = t.keysOf(stored).eachPending(tx, nil, func(row, _ []byte) bool {
		list = append(list, row)
		return len(list) <= maxUnindexed
	})
	if err == nil && len(list) == 0 && tx.nested.ctx == nil { // a nested transaction that fails brings entries back
		tx.nonePending = append(tx.nonePending, stored.ID)
	}
	return list, err
}

// eachPending yields the stored keys of the pending rows from a key on, with the values of their entries.
func (k indexKeys) eachPending(tx *Tx, from []byte, yield func(row, since []byte) bool) error {
	prefix := k.pending(nil)
	scan := txn.Scan{From: k.pending(from), To: txn.After(prefix)}
	return tx.rows([]txn.Scan{scan}, false, func(entry, since []byte) bool { return yield(entry[len(prefix):], since) })
}
