// SPDX-License-Identifier: Apache-2.0

package db

// A table's definition has the schemas of all value types that it has been opened with. A type with a new schema is
// checked against them, and added in a revision. So each writer knows whether rows may have fields that it lacks.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
)

// DropFields declares that fields were removed from the value type on purpose. Their stored values are discarded when
// a row is next written. Without it they are kept, so that [Table.Put] has to read the row first, and [NewTable]
// refuses a type that lacks one field and adds a similar one, because that looks like a rename.
//
// A path consists of stored field names separated by dots, such as "Balance" or "Lines.Tax". Pointers and containers
// do not appear in it. For [Convert], it names a field that the old type lacks.
func DropFields(paths ...string) TableOption {
	paths = slices.Clone(paths)
	return tableOption(func(o *tableOptions) error {
		o.dropped = append(o.dropped, paths...)
		return nil
	})
}

// tableValues is what a handle knows about the values of its table.
type tableValues struct {
	typ     *codec.Type // nil for Banyan's own tables
	dropped []string
	integer bool

	current atomic.Pointer[revisedRows]
	// metUnknown says that a row had a field that the type lacks. Schemas do not show those of a struct in an any,
	// or of a row that predates them. The open handles of a table share it, because they share decoded rows.
	metUnknown *atomic.Bool
}

// revisedRows is the codec for the schemas of a revision.
type revisedRows struct {
	revision uint64
	rows     *codec.Rows
}

// isOwnTable reports whether a table that has a definition is one of Banyan's.
func isOwnTable(name string) bool {
	return name == nameTable || strings.HasPrefix(name, "banyan_place")
}

func (v *tableValues) setType(t reflect.Type) (err error) {
	v.typ, err = codec.ValueType(t)
	if err != nil {
		return fmt.Errorf("values of type %v cannot be stored: %w", t, err)
	}
	zero := reflect.Zero(t)
	v.integer = zero.CanInt() || zero.CanUint()
	v.metUnknown = new(atomic.Bool)
	return nil
}

// rowsAt returns the codec for a revision, or for a later one. r may be nil.
func (v *tableValues) rowsAt(r *revised) (*codec.Rows, error) {
	if r == nil {
		r = unrevised
	}
	known := v.current.Load()
	if known != nil && known.revision >= r.Revision {
		return known.rows, nil
	}
	rows, err := v.rowsFor(r.Schemas)
	if err == nil {
		v.current.CompareAndSwap(known, &revisedRows{r.Revision, rows})
	}
	return rows, err
}

func (v *tableValues) rowsFor(schemas [][]byte) (*codec.Rows, error) {
	history := make([]codec.Schema, len(schemas))
	for i, data := range schemas {
		var err error
		history[i], err = codec.ParseSchema(data)
		if err != nil {
			return nil, fmt.Errorf("schema number %d: %w", i, err)
		}
	}
	rows, err := v.typ.Rows(v.dropped, history)
	if err != nil {
		return nil, fmt.Errorf("db.DropFields: %w", err)
	}
	return rows, nil
}

func hasSchema(schemas [][]byte, schema []byte) bool {
	return slices.ContainsFunc(schemas, func(s []byte) bool { return bytes.Equal(s, schema) })
}

// describeValues checks the value type of a table that may be created, and adds its schema to the definition.
func (t *untypedTable) describeValues(ctx context.Context, db *DB, def *definition) error {
	d := databaseOf(db)
	if err := t.values.setType(t.valueType); err != nil {
		return err
	}
	if _, err := t.values.rowsFor(nil); err != nil {
		return err
	}
	def.Schemas = [][]byte{t.values.typ.Schema().Marshal()}
	if d.version() >= txn.VersionTables {
		return nil
	}
	if err := d.refreshVersion(ctx); err != nil || d.version() >= txn.VersionTables {
		return err
	}
	if _, err := etf.Marshal(reflect.Zero(t.valueType).Interface()); err != nil && !isEmptyStruct(t.valueType) {
		return fmt.Errorf("%w; without that, the type %s", err, needsVersion)
	}
	return nil
}

// maxSchemas bounds a definition. The first schema always stays, because it names the elements of the oldest tuples.
const maxSchemas = 64

// admitValues decides whether the value type, whose schema is own, can take over the rows, and records it. A type that
// the table has been opened with before is always admitted.
func (t *untypedTable) admitValues(ctx context.Context, own []byte) error {
	d, known := databaseOf(t.db), t.newest.Load()
	shared, _ := d.metUnknown.LoadOrStore(t.id, t.values.metUnknown)
	t.values.metUnknown = shared.(*atomic.Bool)
	ctx, cancel := d.limit(ctx)
	defer cancel()
	if err := t.checkSample(ctx, known); err != nil || hasSchema(known.Schemas, own) {
		return err
	}
	return untilSettled(ctx, d, func(tx *Tx) error {
		def, err := tx.current(t.tableRef)
		if err != nil {
			return err
		}
		if hasSchema(def.Schemas, own) {
			tx.OnCommit(func() { t.learnRevised(&def.revised) })
			return nil
		}
		rows, err := t.values.rowsFor(def.Schemas)
		if err != nil {
			return err
		}
		if err := rows.Check(); err != nil {
			return t.misfit(err)
		}
		def.OlderRows = def.OlderRows || len(def.Schemas) == 0
		def.Schemas = append(def.Schemas, own)
		if len(def.Schemas) > maxSchemas {
			def.Schemas = slices.Delete(def.Schemas, 1, 2)
		}
		return t.revise(tx, def)
	})
}

func (t *untypedTable) misfit(err error) error {
	return fmt.Errorf("%w: %v does not fit what earlier builds have stored: %w", ErrType, t.valueType, err)
}

// sampleRows is how many rows checkSample reads at each end of a table.
const sampleRows = 50

// checkSample compares the value type with some rows, where schemas cannot tell: if the table has none yet, and if
// terms are written with names that differ from the stored ones.
func (t *untypedTable) checkSample(ctx context.Context, known *revised) error {
	d := databaseOf(t.db)
	rows, err := t.values.rowsAt(known)
	if err != nil {
		return err
	}
	checkKeys := !rows.Direct() && d.version() < txn.VersionTables
	if len(known.Schemas) > 0 && !checkKeys {
		return nil
	}
	var sample [][]byte
	for _, backward := range []bool{false, true} {
		before := len(sample)
		err := d.awaitQuorum(ctx, d.view, func(tx *Tx) error {
			sample = sample[:before]
			size := 0
			return t.scan(tx, bounds{}, backward, func(r row) bool {
				sample, size = append(sample, bytes.Clone(r.value)), size+len(r.value)
				return len(sample)-before < sampleRows && size < maxCommitBytes
			})
		})
		if err != nil {
			return err
		}
	}
	if len(known.Schemas) == 0 {
		err = rows.CheckTerms(sample)
	}
	if err == nil && checkKeys {
		err = rows.CheckKeys(sample)
		if err != nil {
			err = fmt.Errorf("%w; otherwise the change %s", err, needsVersion)
		}
	}
	if err != nil {
		return t.misfit(err)
	}
	return nil
}

// admitSource prepares a table that Convert reads, and returns an error if its value type would lose stored values.
func (t *untypedTable) admitSource(def definition, dropped []string) error {
	if t.values.setType(t.valueType) != nil && len(def.Schemas) == 0 {
		return nil // Convert is the way out for such a type, and its rows are terms
	}
	if err := t.values.setType(t.valueType); err != nil {
		return err
	}
	t.values.dropped = slices.DeleteFunc(slices.Clone(dropped), func(path string) bool { // it is meant for the new type
		_, err := t.values.typ.Rules([]string{path}, nil)
		return err != nil
	})
	rows, err := t.values.rowsFor(def.Schemas)
	if err != nil {
		return err
	}
	if !hasSchema(def.Schemas, t.values.typ.Schema().Marshal()) {
		err = rows.Check()
	}
	err = errors.Join(err, errLost(rows.Unknown()))
	if err != nil {
		return t.misfit(err)
	}
	t.values.current.Store(&revisedRows{def.Revision, rows})
	return nil
}

// errLost returns nil without paths.
func errLost(paths []string) (err error) {
	for _, path := range paths {
		err = errors.Join(err, fmt.Errorf("field %s would be lost: add it to the type, or declare db.DropFields(%[1]q)", path))
	}
	return err
}

// checkSource reads all rows of a table that admitSource has prepared, and returns an error for the first that does not
// fit the value type. Schemas do not show all fields: see metUnknown.
func (t *untypedTable) checkSource(ctx context.Context, db *DB) error {
	const pageRows = 4096
	d := databaseOf(db)
	if t.values.typ == nil {
		return nil
	}
	rows := t.values.current.Load().rows
	for page := (bounds{}); ; {
		var next []byte
		var misfit error
		err := d.view(ctx, func(tx *Tx) error {
			next, misfit = nil, nil
			n, size := 0, 0
			return t.scan(tx, page, false, func(r row) bool {
				if n == pageRows || size > sweepBytes {
					next = r.key
					return false
				}
				n, size = n+1, size+len(r.value)
				paths, err := rows.UnknownIn(r.value)
				err = errors.Join(err, errLost(paths))
				if err != nil {
					misfit = t.misfit(fmt.Errorf("key %s: %w", t.keyText(r.key), err))
				}
				return misfit == nil
			})
		})
		err = cmp.Or(err, misfit)
		if err != nil || next == nil {
			return err
		}
		page.from = next
	}
}
