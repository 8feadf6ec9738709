// SPDX-License-Identifier: Apache-2.0

package db

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"reflect"
	"sync/atomic"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// untypedTable implements Table. Go compiles every method of Table for each pair of types, in each package that
// mentions it, so those methods only convert keys and values.
type untypedTable struct {
	tableRef
	db   *DB
	copy *tableCopy // in memory, for dirty reads; nil if there is none
	slot uint16     // of all rows, if part is empty

	key                keyCodec
	keyType, valueType reflect.Type
	readBack           readBack // what Put verifies of a term
	values             tableValues
	copier             valueCopier

	newest atomic.Pointer[revised] // that this handle has read; nil if it was not opened by NewTable

	indexes []*index // that were passed to NewTable
	upkeep  indexUpkeep
}

// A typedPointer is a *K or a *V of a table. A typedValue is a V.
type (
	typedPointer = any
	typedValue   = any
)

func tableError(name string, err error) error { return fmt.Errorf("db: table %q: %w", name, err) }

func systemRef(name string, id uint32) tableRef {
	if id == 0 || id >= firstTable {
		panic(fmt.Sprintf("db: system table %q has the invalid id %d", name, id))
	}
	return tableRef{name: name, id: id, class: txn.Meta, system: true}
}

func (t *untypedTable) setCodecs(key, value reflect.Type) (err error) {
	t.keyType = key
	t.valueType = value
	t.readBack = readBackOf(value)
	t.key, err = keyCodecOf(key)
	return err
}

// setTypes is setCodecs for a table that may be created. It returns the options with the complete definition.
func (t *untypedTable) setTypes(key, value reflect.Type, options []TableOption) (o tableOptions, err error) {
	if err := t.setCodecs(key, value); err != nil {
		return o, err
	}
	for _, opt := range options {
		if err := opt.apply(&o); err != nil {
			return o, err
		}
	}
	if o.part != nil && reflect.TypeOf(o.part).In(0) != key {
		return o, fmt.Errorf("the partition key is taken from a %v, and keys are %v", reflect.TypeOf(o.part).In(0), key)
	}
	o.def.Key = t.key.sig
	o.def.Value = cmp.Or(o.def.Value, value.String())
	o.def.Fields = cmp.Or(o.def.Fields, t.key.names)
	o.def.Order = orderOf(value)
	t.values.dropped = o.dropped
	return o, nil
}

func (t *untypedTable) bind(ref tableRef) {
	t.tableRef = ref
	if ref.part == "" {
		t.slot = txn.TableSlot(ref.class, ref.id)
	}
}

// open binds the table to its stored definition, which it creates if there is none.
func (t *untypedTable) open(ctx context.Context, db *DB, name string, def definition) error {
	d := databaseOf(db)
	if !isOwnTable(name) {
		if err := t.describeValues(ctx, db, &def); err != nil {
			return err
		}
	}
	ref, err := d.define(ctx, name, def)
	if err != nil {
		return err
	}
	t.bind(ref)
	t.db = d.DB
	t.copier = copierOf(t.valueType)
	t.newest.Store(ref.revised)
	if t.values.typ != nil {
		if err := t.admitValues(ctx, def.Schemas[0]); err != nil {
			return err
		}
	}
	t.copy, err = d.copyOf(&ref)
	return err
}

// prefix starts a stored key in buf, which may be nil.
func (t *untypedTable) prefix(buf []byte) []byte {
	if buf == nil {
		buf = make([]byte, 0, keyCapacity)
	}
	return txn.AppendPrefix(buf, t.slot, t.id)
}

// plainKey encodes the commonest types of keys without reflection. It returns nil for the others.
func (t *untypedTable) plainKey(buf []byte, k typedPointer) []byte {
	switch k := k.(type) {
	case *string:
		return appendString(t.prefix(buf), *k)
	case *int:
		return binary.BigEndian.AppendUint64(t.prefix(buf), uint64(*k)^1<<63)
	case *int64:
		return binary.BigEndian.AppendUint64(t.prefix(buf), uint64(*k)^1<<63)
	case *uint64:
		return binary.BigEndian.AppendUint64(t.prefix(buf), *k)
	}
	return nil
}

func (t *untypedTable) reflectedKey(k typedPointer) []byte {
	return t.key.append(t.prefix(nil), reflect.ValueOf(k).Elem())
}

// setSlot moves a stored key to the slot of a partition key.
func (t *untypedTable) setSlot(key, partition []byte) {
	txn.AppendPrefix(key[:0], txn.PartSlot(t.class, partition), t.id)
}

func (t *untypedTable) groupOf(key []byte) uint64 { return databaseOf(t.db).layout.get().GroupOf(key) }

// use records that a transaction uses the table in the group of a key. A reader learns the revision too: the
// rows may have a schema that it needs in order to decode them.
func (t *untypedTable) use(tx *Tx, key []byte) error {
	_, err := t.revisedFor(tx, key)
	return err
}
