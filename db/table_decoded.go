// SPDX-License-Identifier: Apache-2.0

package db

// A row in memory keeps its decoded value, and each reader gets a copy of that. Nobody changes the kept value.

import (
	"bytes"
	"reflect"
	"sync/atomic"

	"github.com/banyan-go/banyan/db/internal/rowcache"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/clone"
)

// valueCopier copies the decoded values of a table. The zero value is that of a table whose values are decoded for
// each read.
type valueCopier struct {
	plan    *clone.Plan
	pointer reflect.Type // to a value. Handles of one table may differ in it
}

func copierOf(value reflect.Type) valueCopier {
	plan := clone.OfDecoded(value)
	if plan == nil {
		return valueCopier{}
	}
	return valueCopier{plan, reflect.PointerTo(value)}
}

func (c valueCopier) copy(to, from typedPointer) error {
	return c.plan.Copy(reflect.ValueOf(to).UnsafePointer(), reflect.ValueOf(from).UnsafePointer())
}

// mayLackFields wraps a kept value whose row may have fields that the type lacks. Each handle that reads it must learn
// that, as it would by decoding, or its next write would erase them.
type mayLackFields struct{ value typedPointer }

// keep stores the value that this handle has decoded from a row in memory.
func (t *untypedTable) keep(decoded *atomic.Pointer[any], v typedPointer) {
	if t.values.typ != nil && t.values.metUnknown.Load() { // Banyan's own tables have neither
		v = mayLackFields{v}
	}
	decoded.Store(&v)
}

// kept returns the decoded value of a row in memory, or nil.
func (t *untypedTable) kept(decoded *atomic.Pointer[any]) typedPointer {
	stored := decoded.Load()
	if stored == nil {
		return nil
	}
	v := *stored
	partial, isPartial := v.(mayLackFields)
	if isPartial {
		v = partial.value
	}
	if reflect.TypeOf(v) != t.copier.pointer {
		return nil
	}
	if isPartial && !t.values.metUnknown.Load() {
		t.values.metUnknown.Store(true)
	}
	return v
}

// sharedValue returns the value of a row, which the caller must not change. It is nil for a row that is not in memory.
func (t *untypedTable) sharedValue(r row) (typedPointer, error) {
	if t.copier.plan == nil {
		return nil, nil
	}
	if r.cached != nil {
		if v := t.kept(&r.cached.Decoded); v != nil {
			return v, nil
		}
	}
	var full *rowCopy
	if t.copy != nil {
		full = t.copy.get(r.key[txn.PrefixLen:])
	}
	switch {
	case full != nil && bytes.Equal(full.value, r.value):
		v, err := t.sharedCopy(full)
		if err == nil && r.cached != nil {
			r.cached.Decoded.Store(full.decoded.Load())
		}
		return v, err
	case r.cached != nil:
		return t.sharedCached(r.cached)
	}
	return nil, nil
}

// sharedCopy is sharedValue for a row of a table that is in memory as a whole.
func (t *untypedTable) sharedCopy(r *rowCopy) (typedPointer, error) {
	if v := t.kept(&r.decoded); v != nil {
		return v, nil
	}
	v, err := t.decodeValue(r.value)
	if err == nil {
		t.keep(&r.decoded, v)
	}
	return v, err
}

// sharedCached is sharedValue for a row of the cache. It keeps no value that is far larger than the cache assumes.
func (t *untypedTable) sharedCached(r *rowcache.Row) (typedPointer, error) {
	if v := t.kept(&r.Decoded); v != nil {
		return v, nil
	}
	v, err := t.decodeValue(r.Value)
	if err == nil && t.copier.plan.Size(reflect.ValueOf(v).UnsafePointer()) <= 2*rowcache.Size(r.Key, r.Value) {
		t.keep(&r.Decoded, v)
	}
	return v, err
}

// copyOfValue returns a copy of a shared value that the caller owns.
func (t *untypedTable) copyOfValue(shared typedPointer) (typedPointer, error) {
	v := reflect.New(t.valueType).Interface()
	if err := t.copier.copy(v, shared); err != nil {
		return nil, tableError(t.name, err)
	}
	return v, nil
}

// valueOf returns the value of a row. The caller owns it.
func (t *untypedTable) valueOf(r row) (typedPointer, error) {
	switch shared, err := t.sharedValue(r); {
	case err != nil:
		return nil, err
	case shared != nil:
		return t.copyOfValue(shared)
	}
	return t.decodeValue(r.value)
}

// readRow sets the key and the value, which are zero, from a row. The caller owns them.
func (t *untypedTable) readRow(r row, k, v typedPointer) error {
	shared, err := t.sharedValue(r)
	if err != nil || shared == nil { // decodeRow reports the error
		return t.decodeRow(r.key, r.value, k, v)
	}
	rest, err := t.key.cut(r.key[txn.PrefixLen:], reflect.ValueOf(k).Elem())
	if err == nil && len(rest) > 0 {
		err = errKey
	}
	if err == nil {
		err = t.copier.copy(v, shared)
	}
	if err != nil {
		return tableError(t.name, err)
	}
	return nil
}
