// SPDX-License-Identifier: Apache-2.0

package backupfile

import (
	"bytes"
	"io"
	"slices"
)

// Merge writes one backup that is equivalent to consecutive ones, which are given oldest first. It is an increment if
// the first one is. After an error, what was written has no trailer.
func Merge(w io.Writer, backups ...*Reader) error {
	sources := make([]*source, len(backups)) // newest first
	for i, r := range backups {
		s := &source{Reader: r}
		s.nextTable()
		sources[len(backups)-1-i] = s
	}
	newest := sources[0]
	out := NewWriter(w, Header{Version: newest.Version, Increment: backups[0].Increment})
	for ; newest.hasTable; newest.nextTable() {
		if err := mergeTable(out, sources); err != nil {
			return err
		}
	}
	for _, s := range sources {
		for s.hasTable {
			s.nextTable()
		}
		if s.Err() != nil {
			return s.Err()
		}
	}
	return out.Close()
}

// source is the position of a merge in one backup.
type source struct {
	*Reader
	table            Table
	row              Row
	hasTable, hasRow bool
	void             []Slots // of the table: replaced by a newer backup
}

func (s *source) nextTable() { s.table, s.hasTable = s.NextTable() }

func (s *source) nextRow() {
	isVoid := func(v Slots) bool { return v.First <= s.row.Slot && s.row.Slot <= v.Last }
	for s.row, s.hasRow = s.NextRow(); s.hasRow && slices.ContainsFunc(s.void, isVoid); {
		s.row, s.hasRow = s.NextRow()
	}
}

// mergeTable writes the current table of the newest source.
func mergeTable(out *Writer, all []*source) error {
	t := Table{Name: all[0].table.Name, Definition: all[0].table.Definition}
	var sources []*source
	for _, s := range all {
		for s.hasTable && s.table.Name < t.Name {
			s.nextTable()
		}
		if !s.hasTable || s.table.Name != t.Name { // it was created later
			break
		}
		s.void, sources = t.Replaced, append(sources, s)
		s.nextRow()
		for _, slots := range s.table.Replaced {
			if !slices.Contains(t.Replaced, slots) {
				t.Replaced = append(t.Replaced, slots)
			}
		}
	}
	for err := out.Table(t); ; {
		var first *source
		for _, s := range sources {
			if s.Err() != nil { // the rows of the others may be outdated
				return s.Err()
			}
			if s.hasRow && (first == nil || bytes.Compare(s.row.Key, first.row.Key) < 0) {
				first = s
			}
		}
		if first == nil || err != nil {
			return err
		}
		row := first.row
		if !row.Deleted || out.increment {
			err = out.Row(row)
		}
		for _, s := range sources {
			if s.hasRow && bytes.Equal(s.row.Key, row.Key) {
				s.nextRow()
			}
		}
	}
}
