// SPDX-License-Identifier: Apache-2.0

package ets

// A table remembers the schemas of the files that it has loaded, and saves them with its own. So a file has the
// history by which internal/codec judges a change of a type, as the database has for an entity.

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/codec"
)

// maxSchemas bounds a history. The fields of older builds are still kept, but no longer checked against new types.
const maxSchemas = 32

// fileSchemas is the first batch of a file.
type fileSchemas struct {
	All    []json.RawMessage `json:"schemas"` // oldest first
	Writer int               `json:"writer"`  // the index of the schema that wrote the file
}

func codecOf(i *info, key, value reflect.Type) (*codec.FileRows, error) {
	rows, err := codec.NewFileRows(key, value, i.dropped)
	if err != nil {
		return nil, forTables(err)
	}
	return rows, nil
}

// schemasWith returns the history for a file that is written with the schema own.
func (i *info) schemasWith(own codec.Schema) (f fileSchemas) {
	data := own.Marshal()
	i.mu.Lock()
	all := extended(i.schemas, data)
	i.mu.Unlock()
	for _, s := range all {
		f.All = append(f.All, json.RawMessage(s))
	}
	f.Writer = slices.Index(all, string(data))
	return f
}

func (i *info) remember(f fileSchemas) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, s := range f.All {
		i.schemas = extended(i.schemas, s)
	}
}

// extended returns a history that has schema. It does not modify history.
func extended(history []string, schema []byte) []string {
	if slices.Contains(history, string(schema)) {
		return history
	}
	return slices.Concat(history[max(0, len(history)+1-maxSchemas):], []string{string(schema)})
}

// admit parses the first batch of a file, and checks that rows can take over its data.
func admit(rows *codec.FileRows, batch []byte) (f fileSchemas, err error) {
	errSchemas := fmt.Errorf("%w: the schemas of the file are invalid", ErrCorrupt)
	if json.Unmarshal(batch, &f) != nil || f.Writer < 0 || f.Writer >= len(f.All) || len(f.All) > maxSchemas {
		return f, errSchemas
	}
	history := make([]codec.Schema, len(f.All))
	for n, data := range f.All {
		history[n], err = codec.ParseSchema(data)
		if err != nil {
			return f, errSchemas
		}
	}
	if err := rows.Admit(history, f.Writer); err != nil {
		return f, fmt.Errorf("%w: the key or value type has changed since the file was saved: %w", ErrTableType, forTables(err))
	}
	return f, nil
}

// tableRemedies replaces the remedies of internal/codec that apply only to entities.
var tableRemedies = strings.NewReplacer(
	"declare place.Drop", "pass the option ets.DropFields",
	"keep its type, or use a new name", "keep the type, or load the file with the old one and copy the rows to a new table",
	`follow "Retype a field" in docs/state.md, which takes two releases`, "keep both fields for one release",
	"convert it as docs/state.md shows", "convert it after Load",
	" and set it in the constructor", "",
	"remove and add elements in separate turns", "delete the row and insert it again to discard them",
)

// remediedError is an error of internal/codec with the remedies for a table.
type remediedError struct{ cause error }

func forTables(err error) error { return remediedError{err} }

func (e remediedError) Error() string { return tableRemedies.Replace(e.cause.Error()) }
func (e remediedError) Unwrap() error { return e.cause }
