// SPDX-License-Identifier: Apache-2.0

package ets

// The heading of a file is the magic of its version, the kind of table, a newline, and the names of its types. In
// version 3 the stream consists of batches. The first is a fileSchemas as JSON, and each other one has whole rows:
//
//	expiryKind  one byte
//	deadline    Unix nanoseconds in 64 bits, big endian, unless the row is permanent
//	key, value  two items of internal/codec

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/wholefile"
)

const (
	fileVersion = 3
	batchFull   = 64 << 10 // bytes from which a batch takes no more rows
)

func magicOf(version int) string { return fmt.Sprintf("banyan ets %d\n", version) }

// save writes a file with the rows that fill passes to the writer.
func save[K comparable, V any](path string, i *info, sameKey func(a, b K) bool, copies isolation[V],
	fill func(*rowWriter[K, V]) error) error {
	rows, err := codecOf(i, reflect.TypeFor[K](), reflect.TypeFor[V]())
	if err != nil {
		return err
	}
	schemas, err := json.Marshal(i.schemasWith(rows.Schema()))
	if err != nil {
		return err
	}
	w := &rowWriter[K, V]{rows: rows, batch: make([]byte, batchHead)}
	w.keyValue, w.valueValue = reflect.ValueOf(&w.key).Elem(), reflect.ValueOf(&w.value).Elem()
	if !rows.ExactKeys() {
		w.sameKey = sameKey
	}
	if !rows.Transparent() {
		w.copies = copies
	}
	return wholefile.Write(path, func(out io.Writer) (err error) {
		defer guard.Catch(&err, "a Clone or a comparison of keys")
		if err := writeFrame(out, []byte(magicOf(fileVersion)+i.kind+"\n"+i.types)); err != nil {
			return err
		}
		w.out, w.batch = out, append(w.batch, schemas...)
		if err := w.flush(); err != nil {
			return err
		}
		if err := fill(w); err != nil {
			return err
		}
		if err := w.flush(); err != nil {
			return err
		}
		return writeFrame(out, nil)
	})
}

// rowWriter encodes the rows of one Save.
type rowWriter[K comparable, V any] struct {
	out   io.Writer
	rows  *codec.FileRows
	batch []byte // begins with space for its head

	sameKey func(a, b K) bool // nil if the type ensures that keys come back the same
	copies  isolation[V]      // copies only if marshalers run, which might write to the table's memory

	key                  K
	value                V
	keyValue, valueValue reflect.Value // refer to key and value
}

var errKeyChanges = errors.New("the key would not be found after Load: use t.UTC() for a time, and leave the fields " +
	"that are not saved zero")

func (w *rowWriter[K, V]) write(k K, v V, e expiry, stored string) error {
	w.key, w.value = k, w.copies.out(v)
	w.batch = append(w.batch, byte(e.kind))
	if e.kind != permanent {
		w.batch = binary.BigEndian.AppendUint64(w.batch, uint64(e.at))
	}
	err := w.appendKey()
	if err == nil {
		w.batch, err = w.rows.AppendValue(w.batch, w.valueValue, stored)
	}
	switch {
	case err != nil:
		return rowError(reflect.ValueOf(new(k)).Elem(), forTables(err))
	case len(w.batch) >= batchFull:
		return w.flush()
	}
	return nil
}

func (w *rowWriter[K, V]) appendKey() (err error) {
	k, start := w.key, len(w.batch)
	w.batch, err = w.rows.AppendKey(w.batch, w.keyValue)
	if err != nil || w.sameKey == nil {
		return err
	}
	if _, err := w.rows.ReadKey(w.batch[start:], w.keyValue); err != nil {
		return err
	}
	if !w.sameKey(k, w.key) {
		return errKeyChanges
	}
	return nil
}

func (w *rowWriter[K, V]) flush() error {
	if len(w.batch) == batchHead {
		return nil
	}
	err := writeBatch(w.out, w.batch)
	w.batch = w.batch[:batchHead]
	return err
}
