// SPDX-License-Identifier: Apache-2.0

package db

// A value is stored in the form of package codec, from which it reads back equal. It is an Erlang term instead:
//
//   - in Banyan's own tables, whose rows are also read without a table, as from a backup;
//   - if it is an integer, which the log can add to, or bytes;
//   - below txn.VersionTables, for the builds that read nothing else;
//   - if package codec refuses it, and its term reads back equal.
//
// The first byte tells the forms apart, and both are always read.

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
)

var valueLimit = codec.Limit{Bytes: maxCommitBytes, What: "the value"}

// encodeValue returns the stored form of v, which is to be written under key. r is what revisedFor has returned.
func (t *untypedTable) encodeValue(tx *Tx, r *revised, key []byte, v typedValue) (value []byte, err error) {
	if t.values.typ == nil {
		value, err = etf.Marshal(v)
	} else {
		value, err = t.encodeExactly(tx, r, key, v)
	}
	if err != nil {
		return nil, t.rowError(key, err)
	}
	return value, nil
}

func (t *untypedTable) encodeExactly(tx *Tx, r *revised, key []byte, v typedValue) ([]byte, error) {
	rows, err := t.values.rowsAt(r)
	if err != nil {
		return nil, err
	}
	if data, ok := v.([]byte); t.values.integer || ok && len(data) > 0 && t.valueType.Kind() == reflect.Slice {
		return t.encodeTerm(rows, v, nil)
	}
	old, err := t.replacedRow(tx, r, rows, key)
	if err != nil {
		return nil, err
	}
	// A row in the new form shows that the database has been upgraded, before this node may have noticed.
	if databaseOf(tx.db).version() < txn.VersionTables && (old == nil || codec.IsTerm(old)) {
		return t.encodeTerm(rows, v, old)
	}
	value, err := rows.Encode(t.addressable(v), old, valueLimit)
	if err == nil {
		return value, nil
	}
	if term, ok := t.equalTerm(rows, v, old); ok {
		return term, nil
	}
	return nil, sizeError(err)
}

// replacedRow returns the row that a write replaces, if that may have unknown fields, and otherwise nil.
func (t *untypedTable) replacedRow(tx *Tx, r *revised, rows *codec.Rows, key []byte) ([]byte, error) {
	if len(rows.Unknown()) == 0 && !t.values.metUnknown.Load() {
		if !r.OlderRows || !rows.HasStructs() {
			return nil, nil
		}
		if err := t.inspectOlderRow(tx, key); err != nil || !t.values.metUnknown.Load() {
			return nil, err
		}
	}
	old, _, err := tx.get(key)
	return old, err
}

// inspectOlderRow decodes a row, which sets metUnknown if it has unknown fields. The read is no condition of the
// commit, so blind writes do not conflict: a build that records its schema cannot add a field without a revision.
func (t *untypedTable) inspectOlderRow(tx *Tx, key []byte) error {
	p, err := tx.part(tx.layout().GroupOf(key))
	if err != nil {
		return err
	}
	if _, read := p.reads[string(key)]; read { // and decoded
		return nil
	}
	old, exists, err := tx.get(key)
	delete(p.reads, string(key))
	if err == nil && exists {
		_, _ = t.decodeValue(old) // a row that cannot be read may be replaced
	}
	return err
}

// sizeError gives an error of package codec the sentinel of this one.
func sizeError(err error) error {
	if errors.Is(err, codec.ErrTooLarge) {
		return fmt.Errorf("%w: %v", ErrTooLarge, err)
	}
	return err
}

// addressable returns a copy of v with the table's value type, which may be an interface.
func (t *untypedTable) addressable(v typedValue) reflect.Value {
	c := reflect.New(t.valueType).Elem()
	if v != nil {
		c.Set(reflect.ValueOf(v))
	}
	return c
}

// equalTerm returns the term of v, if that reads back equal. A tuple is smaller than a struct with the names of its
// fields, and an interface can hold terms that package codec has no name for.
func (t *untypedTable) equalTerm(rows *codec.Rows, v typedValue, old []byte) (term []byte, ok bool) {
	if codec.TermExceeds(t.addressable(v), valueLimit.Bytes) {
		return nil, false
	}
	term, err := t.encodeTerm(rows, v, old)
	if err != nil {
		return nil, false
	}
	back := reflect.New(t.valueType)
	_, err = rows.Decode(term, back.Interface())
	return term, err == nil && reflect.DeepEqual(back.Elem().Interface(), v)
}

// needsVersion is the remedy for what a term cannot do.
const needsVersion = `needs database version 4: update all nodes, and run "banyan db upgrade"`

// emptyTuple is the term of a struct without fields that is not registered.
const emptyTuple = "\x83h\x00"

// encodeTerm returns the term of v, with the unknown fields of the row old, which may be nil.
func (t *untypedTable) encodeTerm(rows *codec.Rows, v typedValue, old []byte) ([]byte, error) {
	term, err := etf.Marshal(v)
	if err != nil && isEmptyStruct(t.valueType) {
		return []byte(emptyTuple), nil
	}
	if err == nil && (t.readBack.remedies != nil || !rows.Direct()) {
		err = t.checkReadBack(rows, v, term)
	}
	if err != nil {
		return nil, err
	}
	if len(term) > valueLimit.Bytes {
		if _, err := rows.Encode(t.addressable(v), nil, valueLimit); err != nil { // it names the largest field
			return nil, sizeError(err)
		}
		return nil, sizeError(valueLimit.Exceeded(t.valueType))
	}
	if old == nil {
		return term, nil
	}
	term, ok, err := rows.KeepInTerm(term, t.addressable(v), old)
	if err == nil && !ok {
		err = errors.New("the row has fields of another build, and keeping them in a tuple " + needsVersion)
	}
	return term, err
}

func isEmptyStruct(t reflect.Type) bool { return t.Kind() == reflect.Struct && t.NumField() == 0 }

func (t *untypedTable) decodeRow(key, value []byte, k, v typedPointer) error {
	rest, err := t.key.cut(key[txn.PrefixLen:], reflect.ValueOf(k).Elem())
	if err == nil && len(rest) > 0 {
		err = errKey
	}
	if err == nil {
		err = t.decodeInto(value, v)
	}
	if err != nil {
		return tableError(t.name, err)
	}
	return nil
}

func (t *untypedTable) decodeValue(value []byte) (typedPointer, error) {
	v := reflect.New(t.valueType).Interface()
	if err := t.decodeInto(value, v); err != nil {
		return nil, tableError(t.name, err)
	}
	return v, nil
}

// decodeInto reads a stored value into a zero one.
func (t *untypedTable) decodeInto(value []byte, v typedPointer) error {
	if t.values.typ == nil {
		return decodeOwn(value, v)
	}
	rows, err := t.values.rowsAt(t.newest.Load())
	if err != nil {
		return err
	}
	if t.db != nil && !codec.IsTerm(value) {
		databaseOf(t.db).learnVersion(txn.VersionTables) // so that the value is not written back as a term
	}
	unknown, err := rows.Decode(value, v)
	if unknown {
		t.values.metUnknown.Store(true)
	}
	if err != nil && codec.IsTerm(value) {
		return unreadableTerm{err}
	}
	return err
}

// unreadableTerm is the error of a row that may be a tuple of a schema that the handle has yet to learn.
type unreadableTerm struct{ error }

func (e unreadableTerm) Unwrap() error { return e.error }

// decodeOwn reads a row of a table that has no schemas. See putTokens for the one that is not a term.
func decodeOwn(value []byte, v typedPointer) error {
	if codec.IsTerm(value) {
		return etf.Unmarshal(value, v)
	}
	into := reflect.ValueOf(v).Elem()
	typ, err := codec.ValueType(into.Type())
	if err != nil {
		return err
	}
	return typ.Unmarshal(value, into, nil)
}
