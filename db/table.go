// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"iter"
	"reflect"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// Table is a table of rows: one value for each key, in the order of the keys. It may be used by any number of goroutines, and
// several times for one table.
type Table[K, V any] struct {
	core   untypedTable   // not embedded: Go would compile a wrapper of each method for each pair of types
	partOf func(K) []byte // nil: the whole key
}

// NewTable opens a table, and creates it if it is not there. The types and options of a table that is there must be those that it was created with, as far
// as they are written down: the shape of the key, the name of the value's type, and the options.
//
// While too few nodes are there to answer, it waits until ctx ends, or ten seconds if ctx has no deadline; then the error is ErrNoQuorum.
func NewTable[K, V any](ctx context.Context, d *DB, name string, options ...TableOption) (*Table[K, V], error) {
	t := new(Table[K, V])
	o, err := t.describe(options)
	if err == nil {
		err = t.core.open(ctx, d, name, o.def)
	}
	if err == nil {
		err = t.core.openIndexes(ctx, o.indexes)
	}
	if err != nil {
		return nil, tableError(name, err)
	}
	rememberTable(d, name, t)
	return t, nil
}

// describe sets the types of a new table, and returns its options with the complete definition.
func (t *Table[K, V]) describe(options []TableOption) (tableOptions, error) {
	o, err := t.core.setTypes(reflect.TypeFor[K](), reflect.TypeFor[V](), options)
	t.partOf, _ = o.part.(func(K) []byte)
	if err == nil {
		err = t.core.checkIndexes(o.indexes)
	}
	return o, err
}

// tableAt returns a table without options whose definition the caller has read.
func tableAt[K, V any](ref tableRef) (*Table[K, V], error) {
	t := new(Table[K, V])
	t.core.bind(ref)
	return t, t.core.setCodecs(reflect.TypeFor[K](), reflect.TypeFor[V]())
}

// systemTable is a table of the meta group that the database keeps for itself: it has a number below firstTable, and no definition.
func systemTable[K, V any](name string, id uint32) *Table[K, V] {
	t, err := tableAt[K, V](systemRef(name, id))
	if err != nil {
		panic(err)
	}
	return t
}

// Name is the table's name.
func (t *Table[K, V]) Name() string { return t.core.name }

// keyCapacity is enough for most keys, including those of entities.
const keyCapacity = 96

// at returns the stored key of a row.
func (t *Table[K, V]) at(k K) []byte { return t.encodeKey(nil, k) }

// encodeKey is at, and uses buf if it can.
func (t *Table[K, V]) encodeKey(buf []byte, k K) []byte {
	key := t.core.plainKey(buf, &k)
	if key == nil {
		key = t.core.reflectedKey(new(k)) // a copy, so that k stays off the heap
	}
	if t.partOf != nil {
		t.core.setSlot(key, t.partOf(k))
	} else if t.core.part != "" {
		t.core.setSlot(key, key[txn.PrefixLen:])
	}
	return key
}

// GroupOf tells in which of the database's groups the row of a key lies, there or not. A transaction whose rows are all of
// one group takes one round. The number means nothing else, and is the same on every node, except for a moment
// when groups split as the cluster grows.
func (t *Table[K, V]) GroupOf(k K) uint64 { return t.core.groupOf(t.at(k)) }

func (t *Table[K, V]) decode(key, value []byte) (r Row[K, V], err error) {
	err = t.core.decodeRow(key, value, &r.Key, &r.Value)
	return r, err
}

// Row is a key and its value.
type Row[K, V any] struct {
	Key   K
	Value V
}

// Lookup reads a row; ok is false if there is none.
func (t *Table[K, V]) Lookup(tx *Tx, k K) (v V, ok bool, err error) {
	value, err := t.core.lookup(tx, t.at(k))
	if value != nil {
		return *value.(*V), true, nil
	}
	return v, false, err
}

// Get is Lookup for those to whom no row is as good as the zero value.
func (t *Table[K, V]) Get(tx *Tx, k K) (V, error) {
	v, _, err := t.Lookup(tx, k)
	return v, err
}

// Put writes a row, over what is there. It keeps no reference to v. It refuses a value that could not be read back,
// with the path of the field.
func (t *Table[K, V]) Put(tx *Tx, k K, v V) error { return t.core.put(tx, t.at(k), v) }

// Create writes a row that must not be there yet; if it is, the error is ErrExists.
func (t *Table[K, V]) Create(tx *Tx, k K, v V) error { return t.core.create(tx, t.at(k), v) }

// Delete removes a row, if there is one.
func (t *Table[K, V]) Delete(tx *Tx, k K) error { return t.core.delete(tx, t.at(k)) }

// Range is a part of a table, for All and Backward. The zero value is all of it.
type Range[K any] struct {
	// From is the first key, To the first behind the last; nil: no bound.
	From, To *K
	// Partition limits the range to the rows that have the same partition key as this key: see PartitionBy. Such a
	// range reads one group, and any other range of a partitioned table reads all. An index, and a table that is not
	// partitioned, ignore it. Partitions share 4,096 slots, so From and To make the read cheaper in a large table.
	Partition *K
}

// Within is the range from a key up to, not with, another.
func Within[K any](from, to K) Range[K] { return Range[K]{From: &from, To: &to} }

// WithinPartition is Within for the rows that have the same partition key as from, such as one customer's orders.
func WithinPartition[K any](from, to K) Range[K] {
	return Range[K]{From: &from, To: &to, Partition: &from}
}

// All goes through a range by rising keys. The transaction conflicts with whatever changes, comes or goes in the part that was
// gone through. An error ends it.
//
// The loop may write the table. It then gets the current value of each row, and no row that it has deleted or added.
func (t *Table[K, V]) All(tx *Tx, r Range[K]) iter.Seq2[Row[K, V], error] {
	return t.rows(tx, r, false)
}

// Backward is All by falling keys.
func (t *Table[K, V]) Backward(tx *Tx, r Range[K]) iter.Seq2[Row[K, V], error] {
	return t.rows(tx, r, true)
}

//go:noinline
func (t *Table[K, V]) rows(tx *Tx, r Range[K], backward bool) iter.Seq2[Row[K, V], error] {
	return func(yield func(Row[K, V], error) bool) {
		b, inPartition := t.boundsOf(r)
		stopped := false
		next := new(Row[K, V])
		err := t.core.scan(tx, b, backward, func(stored row) bool {
			*next = Row[K, V]{}
			err := t.core.readRow(stored, &next.Key, &next.Value)
			if err == nil && inPartition != nil && !inPartition(next.Key) {
				return true
			}
			stopped = !yield(*next, err) || err != nil
			return !stopped
		})
		if err != nil && !stopped {
			yield(Row[K, V]{}, err)
		}
	}
}

// boundsOf returns the stored keys of a range. inPartition is nil unless those include rows of other partitions, which
// share the slot.
func (t *Table[K, V]) boundsOf(r Range[K]) (b bounds, inPartition func(K) bool) {
	if r.From != nil {
		b.from = t.at(*r.From)
	}
	if r.To != nil {
		b.to = t.at(*r.To)
	}
	if r.Partition == nil || t.core.part == "" {
		return b, nil
	}
	if t.partOf == nil {
		return b.only(t.at(*r.Partition)), nil
	}
	b.slot = t.at(*r.Partition)
	partition := bytes.Clone(t.partOf(*r.Partition))
	return b, func(k K) bool { return bytes.Equal(t.partOf(k), partition) }
}
