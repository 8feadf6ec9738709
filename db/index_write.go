// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
)

func (t *untypedTable) isIndexed(r *revised) bool { return len(t.indexes) > 0 || len(r.Indexes) > 0 }

// writeIndexed writes or deletes a row together with its entries. It writes nothing if an index refuses the value.
func (t *untypedTable) writeIndexed(tx *Tx, r *revised, w txn.Write, v typedValue) error {
	if tx.readOnly || tx.nested.readOnly {
		return ErrReadOnly
	}
	t.upkeep.startIfDue(t)
	values, err := t.valuesOf(w, v)
	if err != nil {
		return t.rowError(w.Key, err)
	}
	for _, x := range t.indexes {
		if x.unique && !values[x].isZero() {
			if err := t.checkUnique(tx, r, x, w.Key, values[x]); err != nil {
				return err
			}
		}
	}
	writes := []txn.Write{w}
	for i := range r.Indexes {
		s := &r.Indexes[i]
		keys := t.keysOf(s)
		var entry []byte
		if x := t.functionFor(s); x != nil {
			entry = keys.entry(values[x], w.Key)
			writes = keys.appendUnchecked(writes, s, x, w.Key)
		} else if !w.Delete {
			entry = keys.pending(w.Key)
		}
		writes, err = keys.appendMove(tx, writes, w.Key, entry)
		if err != nil {
			return err
		}
	}
	return tx.writeAll(writes)
}

func (tx *Tx) writeAll(writes []txn.Write) error {
	for _, w := range writes {
		if err := tx.write(w); err != nil {
			return err
		}
	}
	return nil
}

// valuesOf runs the functions of the declared indexes on the row that w writes, and on v, which it was encoded from.
func (t *untypedTable) valuesOf(w txn.Write, v typedValue) (map[*index]indexValue, error) {
	if w.Delete || len(t.indexes) == 0 {
		return nil, nil
	}
	k, err := t.decodeKey(w.Key)
	if err != nil {
		return nil, err
	}
	stored, err := t.decodeValue(w.Value)
	if err != nil {
		return nil, err
	}
	given := t.addressable(v).Addr().Interface()
	values := make(map[*index]indexValue, len(t.indexes))
	for _, x := range t.indexes {
		values[x], err = x.valueOf(k, given)
		if err != nil {
			return nil, err
		}
		if again, err := x.valueOf(k, stored); err != nil || !bytes.Equal(again.bytes, values[x].bytes) {
			return nil, fmt.Errorf("the function of index %q returns another value for the row as it is stored: "+
				"make it depend only on the key and on stored fields", x.name)
		}
	}
	return values, nil
}

// appendMove appends the writes that replace the entry of a row, or with nil remove it. A row whose unique value
// belongs to another row becomes pending, which keeps both visible.
func (k indexKeys) appendMove(tx *Tx, writes []txn.Write, row, entry []byte) ([]txn.Write, error) {
	record := k.record(row)
	old, _, err := tx.get(record)
	if err != nil || bytes.Equal(old, entry) {
		return writes, err
	}
	if k.unique && entry != nil && !isPending(entry) {
		owner, taken, err := tx.get(entry)
		if err != nil {
			return writes, err
		}
		if taken && !bytes.Equal(owner, row) {
			entry = k.pending(row)
		}
	}
	if old != nil && !bytes.Equal(old, entry) {
		writes = append(writes, txn.Write{Key: bytes.Clone(old), Delete: true})
	}
	if entry == nil {
		return append(writes, txn.Write{Key: record, Delete: true}), nil
	}
	writes = append(writes, txn.Write{Key: record, Value: entry})
	if isPending(entry) {
		tx.nonePending = nil
		return append(writes, k.pendingWrite(row)), nil
	}
	return append(writes, txn.Write{Key: entry, Value: row}), nil
}

func (k indexKeys) pendingWrite(row []byte) txn.Write {
	return txn.Write{Key: k.pending(row), Value: timeStamp()}
}

func timeStamp() []byte { return binary.BigEndian.AppendUint64(nil, uint64(time.Now().Unix())) }

func ageOf(stamp []byte) time.Duration {
	return time.Since(time.Unix(int64(binary.BigEndian.Uint64(stamp)), 0))
}

// checkUnique returns an error if a row is to take a value that another one has. A row may keep its value in any case.
func (t *untypedTable) checkUnique(tx *Tx, r *revised, x *index, key []byte, value indexValue) error {
	if kept, err := t.hasValue(tx, r, x, key, value); kept || err != nil {
		return err
	}
	var owner indexedRow
	q := indexQuery{values: valueSpan{from: value, only: true}, lenient: true}
	err := t.queryIndex(tx, x, q, func(r indexedRow) bool {
		owner = r
		return false
	})
	if err != nil || owner.key == nil {
		return err
	}
	return t.rowError(key, errorAs(ErrExists, "duplicate in unique index %q: the row with the key %s has the same value",
		x.name, t.keyText(owner.key)))
}

// hasValue reports whether a row has a value before it is written.
func (t *untypedTable) hasValue(tx *Tx, r *revised, x *index, key []byte, value indexValue) (bool, error) {
	if s := r.usable(x); s != nil {
		keys := t.keysOf(s)
		entry, _, err := tx.get(keys.record(key))
		if err != nil || !isPending(entry) {
			return bytes.Equal(entry, keys.entry(value, key)), err
		}
	}
	row, err := t.readIndexed(tx, key)
	if err != nil || row.v == nil {
		return false, err
	}
	old, err := x.valueOf(row.k, row.v)
	return err == nil && bytes.Equal(old.bytes, value.bytes), nil // the write may correct what the function rejects
}

func (t *untypedTable) decodeKey(key []byte) (typedPointer, error) {
	k := reflect.New(t.keyType)
	_, err := t.key.cut(key[txn.PrefixLen:], k.Elem())
	return k.Interface(), err
}

// keyText formats a stored key for an error.
func (t *untypedTable) keyText(key []byte) string {
	k, err := t.decodeKey(key)
	if err != nil {
		return fmt.Sprintf("%x", key[txn.PrefixLen:])
	}
	return fmt.Sprint(reflect.ValueOf(k).Elem())
}

func (t *untypedTable) rowError(key []byte, err error) error {
	return fmt.Errorf("db: table %q, key %s: %w", t.name, t.keyText(key), err)
}

// restated matches a sentinel whose own text would mislead.
type restated struct {
	sentinel error
	text     string
}

func errorAs(sentinel error, format string, args ...any) error {
	return restated{sentinel, fmt.Sprintf(format, args...)}
}

func (e restated) Error() string { return e.text }
func (e restated) Unwrap() error { return e.sentinel }
