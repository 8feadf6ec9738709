// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/backupfile"
	"github.com/banyan-go/banyan/internal/extsort"
)

// A backup has the rows of an entity in several places: in the legacy table, in a family for each place.Map, and during
// a split in two shards. So the rows are collected, sorted by key, and then assembled.

const (
	kindsTable  = "banyan_place_kinds"
	legacyTable = "banyan_place"
	hintsTable  = "banyan_place_reminders"

	sortMemory = 16 << 20
)

// backupIndex is what one pass over a backup learns about its kinds.
type backupIndex struct {
	kinds  map[string]kindRow
	splits map[shardID]int // as DB.splitInto
	states map[shardID]int // the number of records
	legacy map[string]int  // likewise, by the name up to its first colon
}

// backupRow is a record, an element, a log entry, a cut or a receipt.
type backupRow struct {
	Slot             int
	Key, Family, Sub string // Family is "" in the legacy table
	Value            []byte
}

func (r backupRow) compare(o backupRow) int {
	if c := strings.Compare(r.Key, o.Key); c != 0 {
		return c
	}
	return cmp.Or(strings.Compare(r.Family, o.Family), strings.Compare(r.Sub, o.Sub))
}

var errBackupRow = fmt.Errorf("%w: a row cannot be decoded", backupfile.ErrInvalid)

// scanBackup verifies a backup, and passes the rows of a kind to visit.
func scanBackup(r io.Reader, kind string, visit func(backupRow) error) (backupIndex, error) {
	x := backupIndex{map[string]kindRow{}, map[shardID]int{}, map[shardID]int{}, map[string]int{}}
	in, err := backupfile.NewReader(r)
	if err != nil {
		return x, err
	}
	if in.Increment {
		return x, fmt.Errorf("%w: it is an increment: name the directory that has its full backup", backupfile.ErrInvalid)
	}
	for table, ok := in.NextTable(); ok; table, ok = in.NextTable() {
		for row, ok := in.NextRow(); ok; row, ok = in.NextRow() {
			switch table.Name {
			case kindsTable:
				err = x.addKind(row)
			case legacyTable:
				err = x.addLegacy(row, kind, visit)
			case shardsTable:
				err = x.addShardRow(row, kind, visit)
			}
			if err != nil {
				return x, err
			}
		}
	}
	return x, in.Err()
}

func (x backupIndex) addKind(row backupfile.Row) error {
	var name string
	var k kindRow
	if !hooks.DecodeKey(row.Key, &name) || etf.Unmarshal(row.Value, &k) != nil || k.Shards > Buckets {
		return errBackupRow
	}
	if k.InDB && k.Shards > 0 {
		x.kinds[name] = k
	}
	return nil
}

func (x backupIndex) addLegacy(row backupfile.Row, kind string, visit func(backupRow) error) error {
	var name string
	var old legacyRow
	if !hooks.DecodeKey(row.Key, &name) || etf.Unmarshal(row.Value, &old) != nil {
		return errBackupRow
	}
	if first, _, ok := strings.Cut(name, ":"); ok && old.Saved && !slices.Contains(old.Copied, first) {
		x.legacy[first]++
	}
	if key, ok := strings.CutPrefix(name, kind+":"); ok && old.Saved && !slices.Contains(old.Copied, kind) {
		return visit(backupRow{Key: key, Value: row.Value})
	}
	return nil
}

func (x backupIndex) addShardRow(row backupfile.Row, kind string, visit func(backupRow) error) error {
	var k rowKey
	if !hooks.DecodeKey(row.Key, &k) {
		return errBackupRow
	}
	name, entities := strings.CutPrefix(k.Space, entitySpace)
	switch id := (shardID{k.Space, k.Slot}); {
	case !entities:
		return nil
	case k.Family == familySplit:
		var value []byte
		if etf.Unmarshal(row.Value, &value) != nil || len(value) != 8 {
			return errBackupRow
		}
		x.splits[id] = int(binary.BigEndian.Uint64(value))
		if x.splits[id] > Buckets || x.splits[id] <= id.slot/Buckets {
			return errBackupRow
		}
	case k.Family == familyState:
		x.states[id]++
	}
	ofKey := slices.Contains([]string{familyState, familyLog, familyCut, familyReceipt}, k.Family) || strings.HasPrefix(k.Family, familyTable)
	if name == kind && ofKey {
		return visit(backupRow{k.Slot, k.Name, k.Family, k.Sub, row.Value})
	}
	return nil
}

// current returns the slots of the shards whose rows are valid: not those of a shard that has been split, nor those of
// its successors before that.
func (x backupIndex) current(kind string) map[int]bool {
	slots, space := map[int]bool{}, Space{name: kind, shards: x.kinds[kind].Shards}
	for todo := space.firstParts(); len(todo) > 0; todo = todo[1:] {
		if id := space.partID(todo[0]); x.splits[id] > todo[0].Of {
			todo = append(todo, todo[0].Successors(x.splits[id])...)
		} else {
			slots[id.slot] = true
		}
	}
	return slots
}

func (x backupIndex) counts() map[string]int {
	counts := maps.Clone(x.legacy)
	for kind, row := range x.kinds {
		if row.Migrated {
			counts[kind] = 0
		}
		for slot := range x.current(kind) {
			counts[kind] += x.states[shardID{entitySpace + kind, slot}]
		}
	}
	return counts
}

// BackupKinds returns the number of records of each kind in a backup.
func BackupKinds(r io.Reader) (map[string]int, error) {
	x, err := scanBackup(r, "", func(backupRow) error { return nil })
	if err != nil {
		return nil, err
	}
	return x.counts(), nil
}

// ErrNoKind is returned by ReadBackup.
var ErrNoKind = errors.New("the backup has no kind")

// maxBackupLog bounds the log entries of one key that ReadBackup keeps.
const maxBackupLog = 64 << 20

// BackedUp is what a backup has of a key.
type BackedUp struct {
	Stored
	Receipts ReceiptSet
	// Log has the entries of all logs, by log and number. Omitted counts those before them that exceed maxBackupLog.
	Log     []LogEntry
	Omitted int
}

// ReadBackup verifies a backup, and then yields the matching records of a kind in the order of their keys.
func ReadBackup(r io.Reader, kind string, match func(key string) bool, yield func(BackedUp) bool) error {
	sorter := extsort.Sorter[backupRow]{Compare: backupRow.compare, Memory: sortMemory}
	defer sorter.Close()
	add := func(row backupRow) error { return sorter.Add(row, 128+len(row.Key)+len(row.Sub)+len(row.Value)) }
	receipts := newReceiptJoin()
	defer receipts.sorter.Close()
	found := false
	x, err := scanBackup(r, kind, func(row backupRow) error {
		if row.Family == familyReceipt {
			return receipts.addReceipt(row)
		}
		found = true
		if match != nil && !match(row.Key) {
			return nil
		}
		if row.Family == familyState {
			if err := receipts.addKey(row.Key); err != nil {
				return err
			}
		}
		row.Value = bytes.Clone(row.Value) // or it would keep its frame in memory
		return add(row)
	})
	if err == nil {
		err = receipts.each(add)
	}
	if err != nil {
		return err
	}
	if !found && !x.kinds[kind].InDB {
		return fmt.Errorf("%w %q: its kinds are %q", ErrNoKind, kind, slices.Sorted(maps.Keys(x.counts())))
	}
	current := x.current(kind)
	key := newBackupKey("")
	for row, err := range sorter.All() {
		if err != nil {
			return err
		}
		if row.Key != key.Key {
			if !key.flush(yield) {
				return nil
			}
			key = newBackupKey(row.Key)
		}
		if row.Family == "" && !x.kinds[kind].Migrated || row.Family != "" && current[row.Slot] {
			key.add(row)
		}
	}
	key.flush(yield)
	return nil
}

// backupKey collects the rows of one key, in their order: cuts come before log entries.
type backupKey struct {
	BackedUp
	state   []backupRow // the record and its elements
	cut     Seq
	logSize int
	// ids has at least as many of the last ids as Log can have entries.
	ids []LogEntry
}

func newBackupKey(key string) *backupKey {
	return &backupKey{BackedUp: BackedUp{Stored: Stored{Key: key}, Receipts: ReceiptSet{Known: true}}}
}

func (k *backupKey) add(row backupRow) {
	switch row.Family {
	case familyReceipt:
		k.Receipts.add(row.Sub)
	case familyCut:
		k.cut = Seq(row.Sub)
	case familyLog:
		var value []byte
		k.Err = cmp.Or(k.Err, etf.Unmarshal(row.Value, &value))
		k.addEntry(decodeLogEntry(row.Key, row.Sub, value))
	default:
		k.state = append(k.state, row)
	}
}

func (k *backupKey) addEntry(e LogEntry) {
	if e.Seq <= k.cut {
		return
	}
	if e.isID() {
		const most = maxBackupLog / (4 * rowOverhead)
		k.ids = append(k.ids[max(len(k.ids)-most, 0):], e)
		return
	}
	k.Log = append(k.Log, e)
	for k.logSize += e.Size(); k.logSize > maxBackupLog; k.Omitted++ {
		k.logSize -= k.Log[0].Size()
		k.Log = k.Log[1:]
	}
}

// flush yields the key if it has a record, and reports whether to continue.
func (k *backupKey) flush(yield func(BackedUp) bool) bool {
	s := assemble(k.state)
	k.Record, k.Elements, k.Err = s.Record, s.Elements, cmp.Or(s.Err, k.Err)
	slices.Sort(k.Receipts.Hashes)
	ids := make(map[Seq]string, len(k.ids))
	for _, id := range k.ids {
		ids[id.Seq] = string(id.Data)
	}
	for i, e := range k.Log {
		k.Log[i].ID = ids[e.Seq]
	}
	return !k.Record.Exists && k.Err == nil || yield(k.BackedUp)
}

// assemble decodes the sorted rows of one key. It ignores elements that were waiting to be swept.
func assemble(rows []backupRow) (s Stored) {
	value := func(row backupRow) (b []byte) {
		s.Err = cmp.Or(s.Err, etf.Unmarshal(row.Value, &b))
		return b
	}
	for _, row := range rows {
		s.Key = row.Key
		switch row.Family {
		case "":
			var old legacyRow
			s.Err = etf.Unmarshal(row.Value, &old)
			s.Record = old.record()
		case familyState:
			s.Record, _, s.Err = decodeRecord(value(row))
		}
	}
	for _, table := range s.Record.Tables {
		family := tableFamily(table)
		for _, row := range rows {
			if row.Family == family {
				s.Elements = append(s.Elements, Element{Table: table, Key: row.Sub, Value: value(row)})
			}
		}
	}
	return s
}
