// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/place/internal/store"
)

// ReadBackup returns an iterator over the entities of a kind in a backup written by [db.DB.Backup], in key order.
// If match is not nil, only the keys for which it returns true are included. ReadBackup does not need a running
// node.
//
// The iterator reads and verifies all of r before it yields the first entity. If the selected entities exceed 16
// MiB, it buffers them in a temporary file.
//
// Iteration stops after an error. The error matches [db.ErrBackup] if the backup is damaged, and [ErrNotStarted] if
// the backup does not contain the kind.
func ReadBackup(r io.Reader, kind string, match func(key string) bool) iter.Seq2[BackupEntity, error] {
	return func(yield func(BackupEntity, error) bool) {
		err := store.ReadBackup(r, kind, match, func(s store.BackedUp) bool {
			state, err := expand(s.Record, s.Elements)
			err = cmp.Or(s.Err, err)
			if err != nil {
				yield(BackupEntity{}, fmt.Errorf("key %q in the backup: %w", s.Key, err))
				return false
			}
			record := backupRecord{state, len(s.Record.Tables) > 0, s.Record.Reminders, s.Record.Changed, s.Receipts, logEnds(s.Log),
				s.Record.Unentered}
			return yield(BackupEntity{kind, s.Key, micro(s.Record.Changed), record, s.Log, s.Omitted}, nil)
		})
		if errors.Is(err, store.ErrNoKind) {
			err = unknownKindError(err.Error())
		}
		if err != nil {
			yield(BackupEntity{}, err)
		}
	}
}

// BackupEntity is an entity read from a backup by [ReadBackup]. Pass it to [Remote.Restore] to restore it.
type BackupEntity struct {
	// Kind and Key identify the entity.
	Kind, Key string
	// Changed is when the state last changed, or the zero time if that is unknown.
	Changed time.Time
	record  backupRecord

	log            []store.LogEntry
	omittedEntries int // that did not fit into log
}

type backupRecord struct {
	State     storedState
	HasTables bool
	Reminders []store.Reminder
	Changed   int64
	Receipts  store.ReceiptSet
	LogEnds   []store.LogEntry
	Unentered bool `etf:",omitempty"` // see store.Record
}

// JSON returns the state as JSON, for display. It works without the state's Go type, so the result is not in the
// form that [Remote.Set] accepts. Bytes appear as text or in hexadecimal, and an interface value as a two-element
// array of its type and its value.
func (e BackupEntity) JSON() []byte {
	s := e.record.State
	if text := codec.JSON(codec.Inline(s.Data)); text != nil && s.Version == 0 {
		return text
	}
	return snapshotJSON(s.Version, s.Data)
}

// Reminders returns the entity's reminders that were pending at the time of the backup.
func (e BackupEntity) Reminders() []Scheduled { return showReminders(e.record.Reminders) }

// Size returns the approximate size of e in bytes, including its state, reminders and log entries.
func (e BackupEntity) Size() int {
	n := len(e.Key) + len(e.record.State.Data) + store.RemindersSize(e.record.Reminders) + 8*len(e.record.Receipts.Hashes)
	for _, entry := range e.log {
		n += entry.Size()
	}
	return n
}
