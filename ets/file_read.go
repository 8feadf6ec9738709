// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"

	"github.com/banyan-go/banyan/internal/codec"
)

// load checks the file at path, and then passes each row to visit. The row is valid only during the call.
func load[K, V any](path string, i *info, visit func(*fileRow[K, V]) error) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return read(file, i, visit)
}

func read[K, V any](file io.ReaderAt, i *info, visit func(*fileRow[K, V]) error) error {
	stream, version, err := openStream(file, i)
	if err != nil {
		return err
	}
	rows, typeErr := codecOf(i, reflect.TypeFor[K](), reflect.TypeFor[V]())
	var schemas fileSchemas
	switch {
	case version < fileVersion:
		err = stream.verify()
	case typeErr != nil:
		err = fmt.Errorf("%w: %w", ErrTableType, typeErr)
	default:
		schemas, err = checkStream[K, V](stream, rows)
	}
	if err != nil {
		return err
	}
	stream, _, err = openStream(file, i)
	if err != nil {
		return err
	}
	if version < fileVersion {
		if typeErr != nil { // many programs save only when they stop, which is too late to find out
			i.node.Logger().Error("ets table cannot be saved", "table", i.name, "error", typeErr)
		}
		return readGob(stream, version == 2, visit)
	}
	if err := stream.readBatch(new(bytes.Buffer)); err != nil { // the schemas
		return readError(err)
	}
	i.remember(schemas)
	return readRows(stream, rows, func([]byte) bool { return true }, visit)
}

// checkStream verifies a file of version 3 before its first row is inserted. It decodes the batches that the build
// may not be able to read: after a change of the type a number may no longer fit, and an interface may hold a type
// that is not registered.
func checkStream[K, V any](stream *frames, rows *codec.FileRows) (schemas fileSchemas, err error) {
	var batch bytes.Buffer
	if err := stream.readBatch(&batch); err != nil {
		return schemas, readError(err)
	}
	schemas, err = admit(rows, batch.Bytes())
	if err != nil {
		return schemas, err
	}
	if err := readRows(stream, rows, rows.MayNotDecode, func(*fileRow[K, V]) error { return nil }); err != nil {
		return schemas, err
	}
	return schemas, stream.verify()
}

// openStream reads the heading of a file, and checks it against the table.
func openStream(file io.ReaderAt, i *info) (_ *frames, version int, _ error) {
	stream := framesOf(file)
	heading, err := stream.next()
	if errors.Is(err, ErrCorrupt) {
		return nil, 0, fmt.Errorf("%w, or it was not written by Save; package erlfile reads the files of Erlang", err)
	} else if err != nil {
		return nil, 0, err
	}
	for version := fileVersion; version > 0; version-- {
		table, ok := bytes.CutPrefix(heading, []byte(magicOf(version)))
		if !ok {
			continue
		}
		if kind, types, _ := bytes.Cut(table, []byte("\n")); string(kind) != i.kind || string(types) != i.types {
			return nil, 0, fmt.Errorf("%w: the file has a %.20s from %.200s, not a %s from %s: load it into such a table, "+
				"and copy the rows", ErrTableType, kind, types, i.kind, i.types)
		}
		return stream, version, nil
	}
	return nil, 0, fmt.Errorf("%w: the file begins with %.14q, and this build reads versions up to %d: use a newer build",
		ErrCorrupt, heading, fileVersion)
}

var errInvalidRow = fmt.Errorf("%w: a row is invalid", ErrCorrupt)

// readRows reads the remaining batches, and decodes those that are wanted.
func readRows[K, V any](stream *frames, rows *codec.FileRows, wanted func(batch []byte) bool,
	visit func(*fileRow[K, V]) error) error {
	r := new(fileRow[K, V])
	key, value := reflect.ValueOf(&r.key).Elem(), reflect.ValueOf(&r.value).Elem()
	var batch bytes.Buffer
	for {
		err := stream.readBatch(&batch)
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if !wanted(batch.Bytes()) {
			continue
		}
		r.private = !rows.MayUnmarshal(batch.Bytes())
		for rest := batch.Bytes(); len(rest) > 0; {
			r.expiry, rest, err = readExpiry(rest)
			if err != nil {
				return err
			}
			rest, err = rows.ReadKey(rest, key)
			if err != nil {
				return decodeError(err)
			}
			r.stored, rest, err = rows.ReadValue(rest, value)
			if err != nil {
				return rowError(key, decodeError(err))
			}
			if err := visit(r); err != nil {
				return err
			}
		}
	}
}

func readExpiry(data []byte) (e expiry, rest []byte, err error) {
	e.kind, rest = expiryKind(data[0]), data[1:]
	switch {
	case e.kind == permanent:
		return e, rest, nil
	case e.kind > fixed || len(rest) < 8:
		return e, nil, errInvalidRow
	}
	e.at = max(0, int64(binary.BigEndian.Uint64(rest))) // so that no conversion to another clock underflows
	return e, rest[8:], nil
}

func decodeError(err error) error {
	if errors.Is(err, codec.ErrFileDamaged) {
		return errInvalidRow
	}
	return fmt.Errorf("%w: %w", ErrTableType, forTables(err))
}
