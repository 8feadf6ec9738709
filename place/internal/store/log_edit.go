// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"strings"

	"github.com/banyan-go/banyan/db"
)

// A turn that replaces or deletes an entry changes its row in place, so the old content is gone with the commit. It
// also adds an edit, from which followers and consumers learn of that. An edit has a number like an entry, and its data
// is only an editKind and the number of the entry.
//
// Edits are stored as a log of their own, which earlier releases delete with its key and never show. They are listed in
// the feed of their log, where earlier releases take them for entries that are gone.

// editMark sorts before the name of any log.
const editMark = "\x1e"

// EditKind is the first byte of the data of an edit.
type EditKind byte

// The kinds of edits.
const (
	Replacement EditKind = 'r'
	Deletion    EditKind = 'd'
)

// EditsOf returns the name of the log that has the edits of another.
func EditsOf(log string) string { return editMark + log }

// NewEdit returns the edit of an entry, without a number.
func NewEdit(kind EditKind, of LogEntry, at int64) LogEntry {
	return LogEntry{Log: EditsOf(of.Log), Key: of.Key, At: at, Data: append([]byte{byte(kind)}, of.Seq...)}
}

// IsEdit reports whether e is an edit that has not been resolved.
func (e LogEntry) IsEdit() bool { return strings.HasPrefix(e.Log, editMark) && !e.isID() }

// Base returns the name under which the program knows the log of an entry, an edit or an id.
func (e LogEntry) Base() string { return strings.TrimLeft(e.Log, idMark) }

// Edit returns the content of an edit that has not been resolved.
func (e LogEntry) Edit() (EditKind, Seq) {
	if len(e.Data) == 0 {
		return 0, ""
	}
	return EditKind(e.Data[0]), Seq(e.Data[1:])
}

// resolveEdit turns an edit into what readers get. A replacement has the present content of its entry.
func (d *DB) resolveEdit(tx *db.Tx, id shardID, e *LogEntry) error {
	kind, target := e.Edit()
	e.Log, e.Data = e.Base(), nil
	switch kind {
	case Deletion:
		e.Deletes = target
	case Replacement:
		e.Replaces = target
		return d.loadData(tx, id, e, target)
	default: // of a later release
		e.Gone = true
	}
	return nil
}

// Replacements returns, for those of the entries that have been replaced after a number, the latest such edit.
func (s *Shard) Replacements(ctx context.Context, entries []LogEntry, after Seq) (edits map[Seq]LogEntry, err error) {
	wanted, keys := map[Seq]bool{}, map[LogQuery]bool{}
	for _, e := range entries {
		wanted[e.Seq] = true
		keys[LogQuery{Log: EditsOf(e.Base()), Key: e.Key, Limit: pageSize}] = true
	}
	d := s.space.d
	err = d.view(ctx, func(tx *db.Tx) error {
		edits = map[Seq]LogEntry{}
		for q := range keys {
			for from, more := after, true; more; {
				page, err := d.scanLog(tx, s.id(), q, from, afterAll)
				if err != nil {
					return err
				}
				for _, e := range page.Entries {
					if kind, target := e.Edit(); kind == Replacement && wanted[target] {
						edits[target] = e
					}
					from = e.Seq
				}
				more = page.More
			}
		}
		return nil
	})
	return edits, err
}
