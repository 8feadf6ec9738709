// SPDX-License-Identifier: Apache-2.0

package db

// An index keeps two rows for each row that it lists, and they are written in the row's transaction:
//
//   - the entry, whose key begins with the indexed value, and which names the row;
//   - the record, which lies next to the row, and names the entry.
//
// A handle without the function of a stored index, such as that of another build, cannot compute the entry. It replaces
// it by a pending entry. A query evaluates the pending rows itself, and has them indexed in the background. So a query
// is right whoever has written the table. ADR 085 has the reasons.
//
// index_key.go has the keys, index_stored.go the definitions, index_write.go and index_read.go the transactions,
// index_build.go what NewTable does, and index_upkeep.go and index_check.go the work in the background.

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/indexing"
)

// ErrIndexIncomplete is returned by a query, or by a write that takes a unique value, while more than 10,000 rows wait
// to be indexed. They are indexed in the background, so try again later. A query first waits up to 5 s for that.
var ErrIndexIncomplete = errors.New("the index is incomplete")

// TableIndex finds the rows of a table by a value of type I that is computed from each row. Create one with [Index].
//
// Its queries are part of a transaction, and see its writes. They return rows in the order of their values, and rows
// with equal values in the order of their keys. An error ends an iteration.
//
// A loop may write the table. Its rows and their order are those of its start. It gets the current value of each, and
// skips those that no longer match.
type TableIndex[K, V, I any] struct{ x *index }

// Index declares a secondary index. Pass it to [NewTable] as an option:
//
//	var byCustomer = db.Index("customer", func(id int, o Order) (string, bool) { return o.Customer, true })
//
//	orders, err := db.NewTable[int, Order](ctx, d, "orders", byCustomer)
//
// The function returns the value to index, and whether to list the row. It must depend only on its arguments, and must
// not modify them. The value is a string, a number, a bool, an array of bytes or a [time.Time], or for a composite
// index a struct of these, which is ordered by its first field first. If the function panics, or its value has more
// than 512 bytes, the write fails.
//
// NewTable returns when the index lists all rows. If another executable has opened the table last, it reads every
// row. It fails with [ErrType] if the function returns other values than the stored ones: give the index a new name.
// A build without the index may keep writing the table. An index that no node has declared for a day is removed.
//
// If no stored row shows that the function has changed, queries can miss new rows of the other build while both run.
// The build that started last corrects those, and logs it. NewTable continues an interrupted build of an index, and
// builds it again after a restore or [Convert]. On a partitioned table, a write that changes an indexed value takes two
// rounds.
//
// A table can have 16 indexes. Each belongs to one table, and needs a name of 1 to 64 bytes.
func Index[K, V, I any](name string, of func(K, V) (I, bool)) *TableIndex[K, V, I] {
	x := newIndex(name, reflect.ValueOf(of))
	x.evaluate = func(k, v typedPointer) (typedPointer, bool) {
		value, listed := of(*k.(*K), *v.(*V))
		return &value, listed
	}
	return &TableIndex[K, V, I]{x}
}

func (i *TableIndex[K, V, I]) apply(o *tableOptions) error {
	o.indexes = append(o.indexes, i.x)
	return nil
}

// Lookup returns an iterator over the rows whose indexed value equals value.
func (i *TableIndex[K, V, I]) Lookup(tx *Tx, value I) iter.Seq2[Row[K, V], error] {
	return indexRows[K, V](i.x, tx, i.x.equalTo(&value), false)
}

// Range returns an iterator over the rows whose indexed value is in r, by ascending values.
func (i *TableIndex[K, V, I]) Range(tx *Tx, r Range[I]) iter.Seq2[Row[K, V], error] {
	return indexRows[K, V](i.x, tx, i.x.between(r.From, r.To), false)
}

// Backward is Range by descending values.
func (i *TableIndex[K, V, I]) Backward(tx *Tx, r Range[I]) iter.Seq2[Row[K, V], error] {
	return indexRows[K, V](i.x, tx, i.x.between(r.From, r.To), true)
}

// Count returns the number of rows whose indexed value equals value. It is cheaper than Lookup, but also takes time
// for each of them.
func (i *TableIndex[K, V, I]) Count(tx *Tx, value I) (int, error) {
	return i.x.count(tx, i.x.equalTo(&value))
}

// CountRange is Count for the values in r.
func (i *TableIndex[K, V, I]) CountRange(tx *Tx, r Range[I]) (int, error) {
	return i.x.count(tx, i.x.between(r.From, r.To))
}

func indexRows[K, V any](x *index, tx *Tx, values valueSpan, backward bool) iter.Seq2[Row[K, V], error] {
	return func(yield func(Row[K, V], error) bool) {
		stopped := false
		err := x.query(tx, indexQuery{values: values, backward: backward}, func(r indexedRow) bool {
			stopped = !yield(Row[K, V]{*r.k.(*K), *r.v.(*V)}, nil)
			return !stopped
		})
		if err != nil && !stopped {
			yield(Row[K, V]{}, err)
		}
	}
}

// UniqueIndex is an index in which each value belongs to at most one row. Create one with [Unique].
type UniqueIndex[K, V, I any] struct{ TableIndex[K, V, I] }

// Unique declares an [Index] in which no two rows can have the same value. A write that would give a row the value of
// another fails with [ErrExists], and so does [NewTable] if it adds the index to a table that has such rows. A build
// without the index does not check its writes. A node with the index logs such a duplicate as "row cannot be indexed".
func Unique[K, V, I any](name string, of func(K, V) (I, bool)) *UniqueIndex[K, V, I] {
	i := Index(name, of)
	i.x.unique = true
	return &UniqueIndex[K, V, I]{*i}
}

// Find returns the row that has a value. If a build without the index has given it to several rows, the error is
// [ErrExists], and Lookup returns them.
func (u *UniqueIndex[K, V, I]) Find(tx *Tx, value I) (row Row[K, V], found bool, err error) {
	r, err := u.x.find(tx, u.x.equalTo(&value))
	if r.key == nil {
		return row, false, err
	}
	return Row[K, V]{*r.k.(*K), *r.v.(*V)}, true, nil
}

// index is a TableIndex without its types.
type index struct {
	name               string
	unique             bool
	keyType, valueType reflect.Type
	function           func() string // see indexing.FunctionID
	evaluate           func(k, v typedPointer) (value typedPointer, listed bool)
	codec              indexCodec
	invalid            error // why NewTable refuses it

	// tables has the newest handle for each open database. There are several in a test of a cluster.
	tables  atomic.Pointer[[]*untypedTable]
	binding sync.Mutex // serializes the writes of tables
}

func newIndex(name string, of reflect.Value) *index {
	x := &index{name: name, keyType: of.Type().In(0), valueType: of.Type().In(1)}
	x.function = sync.OnceValue(func() string { return string(indexing.FunctionID(indexing.FunctionName(of))) })
	x.codec, x.invalid = indexCodecOf(of.Type().Out(0))
	if of.IsNil() {
		x.invalid = errors.New("its function is nil")
	}
	x.tables.Store(new([]*untypedTable))
	return x
}

// checkIndexes refuses indexes that cannot work.
func (t *untypedTable) checkIndexes(list []*index) error {
	for i, x := range list {
		err := indexing.CheckName(x.name)
		switch {
		case err != nil:
		case x.invalid != nil:
			err = x.invalid
		case i >= indexing.MaxIndexes:
			err = fmt.Errorf("a table can have %d indexes", indexing.MaxIndexes)
		case slices.ContainsFunc(list[:i], func(other *index) bool { return other.name == x.name }):
			err = errors.New("the table has another index of that name")
		case x.keyType != t.keyType || x.valueType != t.valueType:
			err = fmt.Errorf("its function takes %v and %v, but the table has %v and %v",
				x.keyType, x.valueType, t.keyType, t.valueType)
		}
		if err != nil {
			return fmt.Errorf("index %q: %w", x.name, err)
		}
	}
	return nil
}

// bind makes t the table of the index in its database.
func (x *index) bind(t *untypedTable) error {
	x.binding.Lock()
	defer x.binding.Unlock()
	tables := []*untypedTable{t}
	for _, other := range *x.tables.Load() {
		switch {
		case databaseOf(other.db).users.isClosed(): // not its channel, which may be of another synctest bubble
		case other.db != t.db:
			tables = append(tables, other)
		case other.name != t.name:
			return fmt.Errorf("index %q also belongs to table %q: declare one for each table", x.name, other.name)
		}
	}
	x.tables.Store(&tables)
	return nil
}

func (x *index) tableIn(tx *Tx) (*untypedTable, error) {
	for _, t := range *x.tables.Load() {
		if t.db == tx.db {
			return t, nil
		}
	}
	if err := tx.usable(); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("db: index %q: no table of this database has it: pass it to db.NewTable", x.name)
}
