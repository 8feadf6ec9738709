// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
)

// DirtyOption is an option of Dirty.
type DirtyOption struct {
	maxLag       time.Duration
	neverDropped bool
}

// NeverDropped saves a read that finds no row from checking that its table exists. It must be the only option.
func (internals) NeverDropped() DirtyOption { return DirtyOption{neverDropped: true} }

// MaxLag bounds how old what Dirty reads may be: what was committed that long before the call is seen. The replica must have asked its leader, and have got all that the leader had then,
// within that time; if not, a View reads instead, which takes a round trip, or fails. Reads keep the replica asking: who reads
// twice as often as the bound is long is seldom made to wait.
func MaxLag(d time.Duration) DirtyOption { return DirtyOption{maxLag: d} }

// Dirty reads a row as this process's replica has it: without a transaction, a lock, or a question to anybody. It sees what has been committed here, which may be
// less than what has been committed, and of a transaction over several groups perhaps only a part. In a process without a replica of the
// row's group, and beyond MaxLag, it reads in a View. Once the replica knows that the table was dropped, the error is
// ErrNoTable.
//
// From a table that is stored as RAM or DiskRAM the value comes from memory. The caller owns the result and may
// change it: a value that contains slices, maps or pointers is copied or decoded on each call.
func (t *Table[K, V]) Dirty(ctx context.Context, k K, options ...DirtyOption) (v V, ok bool, err error) {
	select {
	case <-t.db.closed:
		return v, false, ErrClosed
	default:
	}
	neverDropped := len(options) > 0 && options[0].neverDropped
	if s := t.db.server; s != nil {
		r, err := s.dirty(ctx, t.at(k))
		if err != nil || r.version == 0 && neverDropped {
			return v, false, err
		}
		if r.version == 0 {
			return v, false, s.checkTable(ctx, &t.tableRef)
		}
		decoded, err := t.decode(r.key, r.value)
		return decoded.Value, err == nil, err
	}
	if len(options) > 0 && !neverDropped && t.lags(t.at(k), options) {
		return t.viewed(ctx, k)
	}
	if t.copy != nil {
		return t.fromCopy(ctx, k)
	}
	key := t.at(k)
	layout := t.db.layout.get()
	st, here := t.db.replica(layout.GroupOf(key))
	if !here {
		return t.viewed(ctx, k)
	}
	if !t.db.users.enter() {
		return v, false, ErrClosed
	}
	defer t.db.users.leave()
	stored, closer, err := st.Reader().Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return t.missing(ctx, k, layout, layout.GroupOf(key), neverDropped)
	} else if err != nil {
		return v, false, fmt.Errorf("db: table %q: %w", t.name, err)
	}
	defer closer.Close()
	_, value, err := txn.CutRow(stored)
	var decoded V // it escapes, so decoding into v would cost reads from memory an allocation too
	if err == nil {
		err = etf.Unmarshal(value, &decoded)
	}
	return decoded, err == nil, err
}

// fromCopy reads in memory.
func (t *Table[K, V]) fromCopy(ctx context.Context, k K) (v V, ok bool, err error) {
	var room [64]byte
	key, ok := plainKey(room[:0], &k)
	if !ok {
		other := k // so that k itself stays off the heap
		key = t.key.append(nil, reflect.ValueOf(&other).Elem())
	}
	layout := t.db.layout.get()
	group := layout.GroupOfSlot(t.slotOf(k, key))
	if _, here := t.db.replica(group); !here {
		return t.viewed(ctx, k)
	}
	all := t.db.engineOf(group).copies
	since := all.replacements.Load()
	r := t.copy.get(key)
	for r == nil && !all.settled(since) {
		since = all.replacements.Load()
		r = t.copy.get(key)
	}
	if r == nil {
		return t.missing(ctx, k, layout, group, false)
	}
	buf, isBytes := any(&v).(*[]byte)
	if v, err = t.decodeCopy(r, t.flat || isBytes); isBytes {
		*buf = bytes.Clone(*buf) // cheaper than decoding again
	}
	return v, err == nil, err
}

// decodeCopy returns the value of a row in memory. If cache is set, all callers share one decoded value.
func (t *Table[K, V]) decodeCopy(r *rowCopy, cache bool) (V, error) {
	if d := r.decoded.Load(); d != nil && cache {
		if v, ok := (*d).(V); ok {
			return v, nil
		}
	}
	var v V
	if err := etf.Unmarshal(r.value, &v); err != nil {
		return v, fmt.Errorf("db: table %q: %w", t.name, err)
	}
	if cache {
		d := any(v)
		r.decoded.Store(&d)
	}
	return v, nil
}

// missing says that a row is not there, if the replica that did not have it still has the table. Otherwise a View decides.
func (t *Table[K, V]) missing(ctx context.Context, k K, layout *txn.Layout, group uint64, neverDropped bool) (v V, ok bool, err error) {
	exists := neverDropped || t.db.hasTable(&t.tableRef, t.copy, group)
	if _, here := t.db.replica(group); !here || !exists || layout != t.db.layout.get() {
		return t.viewed(ctx, k)
	}
	return v, false, nil
}

func (t *Table[K, V]) viewed(ctx context.Context, k K) (v V, ok bool, err error) {
	err = t.db.view(ctx, func(tx *Tx) (err error) {
		v, ok, err = t.Lookup(tx, k)
		return err
	})
	return v, ok, err
}

// lags reports whether what the replica here has may be too old. It has it asked anew when half of the time is over.
func (t *Table[K, V]) lags(key []byte, options []DirtyOption) bool {
	s, err := t.db.shard(t.db.layout.get().GroupOf(key))
	if err != nil {
		return true // a view tells
	}
	lag, most := s.lag(), never
	for _, o := range options {
		most = min(most, o.maxLag)
	}
	if lag > most/2 && lag <= most {
		s.refresh()
	}
	return lag > most
}

// hasTable reports whether this process has a replica of a group, and the table exists in it. inMemory may be nil.
func (d *DB) hasTable(t *tableRef, inMemory *tableCopy, group uint64) bool {
	st, here := d.replica(group)
	if !here || t.system {
		return here
	}
	var version uint64
	if inMemory != nil { // a miss in memory should not cost a read of the store
		version = d.engineOf(group).copies.marksVersion()
		if inMemory.markSeen.Load() == version {
			return true
		}
	}
	if !d.users.enter() {
		return false
	}
	defer d.users.leave()
	_, closer, err := st.Reader().Get(txn.MarkKey(group, t.id))
	if err != nil {
		return false
	}
	if inMemory != nil {
		inMemory.markSeen.Store(version)
	}
	return closer.Close() == nil
}

// checkTable returns ErrNoTable if a table was dropped.
func (s *server) checkTable(ctx context.Context, t *tableRef) error {
	mark, err := s.dirty(ctx, txn.MarkKey(txn.MetaGroup, t.id))
	if err == nil && mark.version == 0 && !t.system {
		return fmt.Errorf("db: table %q: %w", t.name, ErrNoTable)
	}
	return err
}
