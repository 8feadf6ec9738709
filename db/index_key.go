// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/indexing"
)

// The rows of an index have its number in place of a table's, and then one of these letters.
const (
	// letterEntry is followed by the value, and unless the index is unique by the row's key without its prefix. The
	// entry's own value is the stored key of the row.
	letterEntry = 'e'
	// letterPending is followed by the stored key of the row. Its value is the time, in seconds since 1970.
	letterPending = 'p'
	// letterRecord is followed by the row's key without its prefix, in the row's slot. Its value is the stored key of
	// the row's entry or pending entry.
	letterRecord = 'r'
	// letterUnchecked is followed by the same, in the same slot. Its value is the time.
	letterUnchecked = 'u'
)

// entrySlots is the number of slots that share the entries of a partitioned table, by the first column of the value. A
// range has to ask each of them, and a write only one.
const entrySlots = 16

// indexCodec writes values so that their bytes have their order. None is a prefix of another.
type indexCodec struct {
	sig     string
	columns []indexColumn
}

type indexColumn struct {
	path   []int // of a field; empty if the value is no struct
	append func(b []byte, v reflect.Value) []byte
}

func indexCodecOf(t reflect.Type) (indexCodec, error) {
	if t == reflect.TypeFor[time.Time]() {
		return indexCodec{"time", []indexColumn{{append: appendTime}}}, nil
	}
	if t.Kind() != reflect.Struct || t.NumField() == 0 {
		c, err := keyCodecOf(t)
		if err != nil {
			return indexCodec{}, fmt.Errorf("%v cannot be indexed: use strings, numbers, bools, arrays of bytes, "+
				"times, or a struct of these", t)
		}
		return indexCodec{c.sig, []indexColumn{{append: c.append}}}, nil
	}
	var all indexCodec
	var sigs []string
	for f := range t.Fields() {
		if !f.IsExported() {
			return indexCodec{}, fmt.Errorf("%v cannot be indexed: its field %s is not exported", t, f.Name)
		}
		c, err := indexCodecOf(f.Type)
		if err != nil {
			return indexCodec{}, fmt.Errorf("field %s: %w", f.Name, err)
		}
		sigs = append(sigs, c.sig)
		for _, column := range c.columns {
			all.columns = append(all.columns, indexColumn{slices.Concat(f.Index, column.path), column.append})
		}
	}
	all.sig = "{" + strings.Join(sigs, " ") + "}"
	return all, nil
}

func appendTime(b []byte, v reflect.Value) []byte {
	t, _ := reflect.TypeAssert[time.Time](v)
	b = binary.BigEndian.AppendUint64(b, uint64(t.Unix())^1<<63)
	return binary.BigEndian.AppendUint32(b, uint32(t.Nanosecond()))
}

// indexValue is an encoded value. The zero indexValue is that of a row that is not listed, or an open end of a range.
type indexValue struct {
	bytes []byte
	head  int // the length of the first column
}

func (v indexValue) isZero() bool        { return v.bytes == nil }
func (v indexValue) firstColumn() []byte { return v.bytes[:v.head] }

// encode takes a pointer to a value, which may be nil.
func (c indexCodec) encode(value typedPointer) (v indexValue) {
	whole := reflect.ValueOf(value).Elem()
	if !whole.IsValid() {
		return v
	}
	v.bytes = make([]byte, 0, 32)
	for i, column := range c.columns {
		field := whole
		if len(column.path) > 0 {
			field = whole.FieldByIndex(column.path)
		}
		v.bytes = column.append(v.bytes, field)
		if i == 0 {
			v.head = len(v.bytes)
		}
	}
	return v
}

// valueOf runs the function of the index on a row.
func (x *index) valueOf(k, v typedPointer) (value indexValue, err error) {
	err = indexing.Evaluate(x.name, func() int {
		if result, listed := x.evaluate(k, v); listed {
			value = x.codec.encode(result)
		}
		return len(value.bytes)
	})
	return value, err
}

// valueSpan is the values from from up to to, or with only just from.
type valueSpan struct {
	from, to indexValue
	only     bool
}

func (x *index) equalTo(value typedPointer) valueSpan {
	return valueSpan{from: x.codec.encode(value), only: true}
}

func (x *index) between(from, to typedPointer) valueSpan {
	return valueSpan{from: x.codec.encode(from), to: x.codec.encode(to)}
}

func (s valueSpan) has(v indexValue) bool {
	switch {
	case v.isZero():
		return false
	case s.only:
		return bytes.Equal(v.bytes, s.from.bytes)
	case bytes.Compare(v.bytes, s.from.bytes) < 0:
		return false
	}
	return s.to.isZero() || bytes.Compare(v.bytes, s.to.bytes) < 0
}

// inOneSlot reports whether all values of the span have the same first column.
func (s valueSpan) inOneSlot() bool {
	if s.from.isZero() || s.to.isZero() {
		return s.only
	}
	return bytes.Equal(s.from.firstColumn(), s.to.firstColumn())
}

// indexKeys makes the stored keys of one index. Those of a table that is not partitioned are all in the table's slot,
// so that its transactions stay in one group.
type indexKeys struct {
	table  *untypedTable
	id     uint32
	unique bool
}

func (t *untypedTable) keysOf(s *storedIndex) indexKeys { return indexKeys{t, s.ID, s.Unique} }

// slot returns the nth of the entrySlots slots.
func (k indexKeys) slot(n int) uint16 {
	const apart = txn.Slots / entrySlots
	if k.table.part == "" {
		return k.table.slot
	}
	return k.table.class.Base() + uint16(n*apart) + uint16(k.id%apart)
}

func (k indexKeys) slotOf(v indexValue) uint16 {
	return k.slot(int(txn.PartSlot(k.table.class, v.firstColumn()) % entrySlots))
}

func (k indexKeys) key(slot uint16, letter byte, first, second []byte) []byte {
	b := make([]byte, 0, txn.PrefixLen+1+len(first)+len(second))
	b = append(txn.AppendPrefix(b, slot, k.id), letter)
	return append(append(b, first...), second...)
}

// entry returns nil for a row that is not listed.
func (k indexKeys) entry(v indexValue, row []byte) []byte {
	switch {
	case v.isZero():
		return nil
	case k.unique:
		return k.key(k.slotOf(v), letterEntry, v.bytes, nil)
	}
	return k.key(k.slotOf(v), letterEntry, v.bytes, row[txn.PrefixLen:])
}

func (k indexKeys) record(row []byte) []byte {
	return k.key(binary.BigEndian.Uint16(row[1:]), letterRecord, row[txn.PrefixLen:], nil)
}

func (k indexKeys) unchecked(row []byte) []byte {
	return k.key(binary.BigEndian.Uint16(row[1:]), letterUnchecked, row[txn.PrefixLen:], nil)
}

// pending returns the key of a row's pending entry, or with nil the prefix of all. The indexes of a partitioned table
// have theirs in different groups.
func (k indexKeys) pending(row []byte) []byte {
	return k.key(k.slot(int(k.id%entrySlots)), letterPending, row, nil)
}

func isPending(entry []byte) bool {
	return len(entry) > txn.PrefixLen && entry[txn.PrefixLen] == letterPending
}

// entries returns the ranges that have the entries of a span.
func (k indexKeys) entries(l *txn.Layout, s valueSpan) []txn.Scan {
	in := func(slot, more uint16) txn.Scan {
		scan := txn.Scan{From: k.key(slot, letterEntry, s.from.bytes, nil), More: more}
		switch {
		case s.only:
			scan.To = txn.After(scan.From)
		case s.to.isZero():
			scan.To = k.key(slot, letterEntry+1, nil, nil)
		default:
			scan.To = k.key(slot, letterEntry, s.to.bytes, nil)
		}
		return scan
	}
	switch {
	case k.table.part == "":
		return []txn.Scan{in(k.table.slot, 0)}
	case s.inOneSlot():
		return []txn.Scan{in(k.slotOf(s.from), 0)}
	case l.IsSingle(): // an external engine orders the rows of all slots
		return []txn.Scan{in(k.table.class.Base(), txn.Slots-1)}
	}
	scans := make([]txn.Scan, entrySlots)
	for n := range scans {
		scans[n] = in(k.slot(n), 0)
	}
	return scans
}
