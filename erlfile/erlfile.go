// SPDX-License-Identifier: Apache-2.0

package erlfile

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
	"hash"
	"io"
	"iter"
	"os"
	"reflect"
	"slices"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/typereg"
)

// ErrFormat is returned when a file is damaged, incomplete or in another format.
var ErrFormat = errors.New("invalid file")

// ErrFewerRows is returned, along with [ErrFormat], for a file of ets:tab2file that has fewer rows than its table had
// when the dump began. Either rows were deleted during the dump, or the file was truncated between two rows. Without
// the option extended_info, nothing in the file says which. [Rows] yields all rows before this error.
var ErrFewerRows = errors.New("fewer rows than the header counts")

// Table describes a table in a file.
type Table struct {
	Name etf.Atom
	// Type is set, ordered_set, bag or duplicate_bag.
	Type etf.Atom
	// KeyPos is the position of the key in a row, counted from 1 as in Erlang.
	KeyPos int
	// Record and Attributes name the first and the other elements of a Mnesia row. They are empty for ets.
	Record     etf.Atom
	Attributes []etf.Atom

	base etf.Atom // of a fragment: the name of the whole table
}

// isOf reports whether t is the named table, or one of its fragments.
func (t *Table) isOf(name etf.Atom) bool { return t.Name == name || t.base == name }

// Row is an object of an ets table, or a record of a Mnesia table.
type Row struct {
	Table *Table
	Tuple etf.Tuple
	// Deleted marks a tombstone: Tuple is {Record, Key}, and the earlier rows with that key no longer apply. A
	// Mnesia backup has one for each key that was written during the backup. [Import] applies tombstones, and
	// does not pass them to its function.
	Deleted bool
}

// Scan decodes the elements of the row into the values that fields point to, with one argument for each element. A
// nil argument skips its element, such as the name of a record. A struct is decoded from a map, unless
// banyan.RegisterType has given it another form.
func (r Row) Scan(fields ...any) error {
	if len(fields) != len(r.Tuple) {
		return fmt.Errorf("the row has %d elements, and Scan got %d: pass nil for those to skip", len(r.Tuple), len(fields))
	}
	for i, into := range fields {
		if into == nil {
			continue
		}
		typereg.Imply(reflect.TypeOf(into))
		if err := etf.FromTerm(r.Tuple[i], into, nil); err != nil {
			return fmt.Errorf("element %d: %w", i+1, err)
		}
	}
	return nil
}

// Import calls store for each row of the named table in the file at path, and returns the number of rows stored.
// It reads the whole file first, and stores nothing if the file is damaged or lacks the table. It stops at the
// first error from store. A fragmented Mnesia table is imported with all its fragments.
func Import(path string, table etf.Atom, store func(Row) error) (n int, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, fmt.Errorf("erlfile: %w", err)
	}
	defer f.Close()
	deletions := map[string]int{} // that are still to come, by key
	keyOf := func(r Row) string {
		key, _ := etf.Key(r.Tuple[r.Table.KeyPos-1]) // it was decoded, so it can be encoded
		return key
	}
	tables, err := read(f, func(r Row) error {
		if r.Deleted && r.Table.isOf(table) {
			deletions[keyOf(r)]++
		}
		return nil
	})
	if err == nil && tables[table] == nil {
		var names []etf.Atom
		for name := range tables {
			names = append(names, name)
		}
		slices.Sort(names)
		err = fmt.Errorf("it has no table %q, only %q", table, names)
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err == nil {
		_, err = read(f, func(r Row) error {
			if !r.Table.isOf(table) {
				return nil
			}
			if len(deletions) > 0 && deletions[keyOf(r)] > 0 {
				if r.Deleted {
					deletions[keyOf(r)]--
				}
				return nil
			}
			if err := store(r); err != nil {
				return fmt.Errorf("the row with the key %.100s: %w", etf.Format(r.Tuple[r.Table.KeyPos-1]), err)
			}
			n++
			return nil
		})
	}
	if err != nil {
		return n, fmt.Errorf("erlfile: import %s: %w", path, err)
	}
	return n, nil
}

var errStopped = errors.New("the loop has stopped")

// Rows returns an iterator over the rows of all tables in r, in file order. It stops after an error. An error may
// follow rows that were already yielded, because counts and checksums are at the end of the file.
func Rows(r io.Reader) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		_, err := read(r, func(r Row) error {
			if !yield(r, nil) {
				return errStopped
			}
			return nil
		})
		if err != nil && err != errStopped {
			yield(Row{}, fmt.Errorf("erlfile: %w", err))
		}
	}
}

type term = any

// reader decodes the terms of a log.
type reader struct {
	*logReader
	sum    hash.Hash // of the terms that have been read
	tables map[etf.Atom]*Table
}

// term returns the next term, or io.EOF. The end mark of an ets file, its only list, does not count for the checksum.
func (r *reader) term() (term, error) {
	data, err := r.next()
	if err != nil {
		return nil, err
	}
	t, n, err := etf.DecodeTerm(data, etf.DefaultLimits())
	if err != nil || n != len(data) {
		return nil, r.damaged(fmt.Sprintf("the row before cannot be decoded (%v)", err))
	}
	if _, end := t.(etf.List); !end {
		r.sum.Write(data)
	}
	return t, nil
}

func read(in io.Reader, visit func(Row) error) (map[etf.Atom]*Table, error) {
	log, err := openLog(in)
	if err != nil {
		return nil, err
	}
	r := &reader{log, md5.New(), map[etf.Atom]*Table{}}
	first, err := r.term()
	if err != nil {
		return nil, r.failed(err)
	}
	header, _ := first.(etf.Tuple)
	switch {
	case len(header) > 1 && etf.Equal(header[0], etf.Atom("log_header")) && etf.Equal(header[1], etf.Atom("backup_log")):
		err = r.readBackup(visit)
	case property(header, "keypos") != nil:
		err = r.readETS(header, visit)
	default:
		err = fmt.Errorf("%w: it is a disk_log, but neither of ets:tab2file nor of mnesia:backup", ErrFormat)
	}
	return r.tables, err
}

// property returns the value of {key, Value} in a list, or nil.
func property(pairs []term, key etf.Atom) term {
	for _, p := range pairs {
		if t, _ := p.(etf.Tuple); len(t) == 2 && etf.Equal(t[0], key) {
			return t[1]
		}
	}
	return nil
}

func atomOf(t term) etf.Atom {
	a, _ := t.(etf.Atom)
	return a
}

// readETS reads objects, and ['$end_of_table', Checks] if the header announces extended information.
func (r *reader) readETS(header etf.Tuple, visit func(Row) error) error {
	table := &Table{Name: atomOf(property(header, "name")), Type: atomOf(property(header, "type"))}
	table.KeyPos, _ = property(header, "keypos").(int)
	if table.KeyPos < 1 {
		return r.damaged("the header has no valid keypos")
	}
	r.tables[table.Name] = table
	// The size is taken before the rows are read, and the table is not locked meanwhile.
	size, ok := property(header, "size").(int)
	if !ok {
		return r.damaged("the header has no valid size")
	}
	extended, _ := property(header, "extended_info").(etf.List)
	for count := 0; ; count++ {
		t, err := r.term()
		switch {
		case err == io.EOF && len(extended) == 0 && count < size:
			return fmt.Errorf("%w: %w (%d of %d): it is truncated, or rows were deleted during the dump; if the copy is "+
				"complete, read it with erlfile.Rows and ignore ErrFewerRows, or else write it again with "+
				"{extended_info, [object_count]}", ErrFormat, ErrFewerRows, count, size)
		case err == io.EOF && len(extended) == 0:
			return nil
		case err != nil:
			return r.failed(err)
		}
		if end, ok := t.(etf.List); ok && len(end) == 2 && atomOf(end[0]) == "$end_of_table" {
			checks, _ := end[1].(etf.List)
			return r.verify(checks, count)
		}
		row, _ := t.(etf.Tuple)
		if len(row) < table.KeyPos {
			return r.damaged("the row before has no key")
		}
		if err := visit(Row{table, row, false}); err != nil {
			return err
		}
	}
}

func (r *reader) verify(checks etf.List, count int) error {
	if want := property(checks, "count"); want != nil && !etf.Equal(want, count) {
		return r.damaged(fmt.Sprintf("it has %d rows instead of %v", count, want))
	}
	if want, ok := property(checks, "md5").([]byte); ok && !bytes.Equal(want, r.sum.Sum(nil)) {
		return r.damaged("its MD5 checksum is wrong")
	}
	if _, err := r.next(); err != io.EOF {
		return r.damaged("data follows the end of the table")
	}
	return nil
}

// readBackup reads {schema, Table, Properties} for each table, and then records that have the name of their table in
// place of their own. {Table, Key} deletes the earlier rows of a key.
func (r *reader) readBackup(visit func(Row) error) error {
	for {
		t, err := r.term()
		if err == io.EOF && len(r.tables) > 0 {
			delete(r.tables, "schema")
			return nil
		} else if err != nil {
			return r.failed(err)
		}
		row, _ := t.(etf.Tuple)
		if len(row) < 2 {
			return r.damaged("the row before is not a record")
		}
		switch table := r.tables[atomOf(row[0])]; {
		case atomOf(row[0]) == "schema":
			r.define(row)
		case table == nil:
			return r.damaged(fmt.Sprintf("the row before is of the unknown table %.100s", etf.Format(row[0])))
		default:
			row[0] = table.Record
			if err := visit(Row{table, row, len(row) == 2}); err != nil {
				return err
			}
		}
	}
}

// define notes a table. Other rows of the schema, such as its cookie, have no attributes.
func (r *reader) define(row etf.Tuple) {
	properties, _ := row[len(row)-1].(etf.List)
	attributes, ok := property(properties, "attributes").(etf.List)
	if !ok {
		return
	}
	table := &Table{Name: atomOf(row[1]), Type: atomOf(property(properties, "type")), KeyPos: 2,
		Record: atomOf(property(properties, "record_name"))}
	fragmentation, _ := property(properties, "frag_properties").(etf.List)
	table.base = atomOf(property(fragmentation, "base_table"))
	for _, a := range attributes {
		table.Attributes = append(table.Attributes, atomOf(a))
	}
	r.tables[table.Name] = table
}
