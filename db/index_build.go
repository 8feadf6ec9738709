// SPDX-License-Identifier: Apache-2.0

package db

// An index is added in four steps, each of which can be repeated, also by several nodes at once:
//
//  1. A revision stores it. From then on, every write leaves an entry or a pending entry.
//  2. A sweep of the table indexes the rows that have no record.
//  3. The pending rows are indexed.
//  4. A revision says that it is complete.
//
// Functions cannot be compared. So an executable that is new to a complete index sweeps the table too, and compares
// each record with its own result. Only then does a revision admit its function. One that was admitted before, as
// in a rollback, is not refused: it replaces the entries that differ.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
)

const (
	// A page of a sweep is read from one snapshot. It ends at one of these limits.
	sweepRows, sweepBytes = 16 << 10, 32 << 20
	// indexBatch is the number of rows that one transaction indexes, unless it meets writers.
	indexBatch = 256
	// maxBuildAttempts bounds how often a build begins again, as after a split or an unknown outcome.
	maxBuildAttempts = 10
)

// errIndexReplaced: another node has removed the stored index during a build, or completed it with its function.
var errIndexReplaced = fmt.Errorf("%w: an index was replaced while it was being built", ErrConflict)

var errGroupSplit = fmt.Errorf("%w: a group has split", errViewOver)

// indexWork is a declared index, and the stored one that it is being added to.
type indexWork struct {
	*index
	stored storedIndex
	keys   indexKeys
}

// openIndexes makes the declared indexes usable.
func (t *untypedTable) openIndexes(ctx context.Context, declared []*index) error {
	t.indexes = declared
	t.upkeep.regular = time.Now()
	err := t.prepareIndexes(ctx)
	for _, x := range t.indexes {
		if err == nil {
			err = x.bind(t)
		}
	}
	return err
}

func (t *untypedTable) prepareIndexes(ctx context.Context) error {
	d := databaseOf(t.db)
	if len(t.indexes) == 0 {
		return nil
	}
	err := d.repeatBuild(ctx, func() error {
		var version versionRow
		var rows [][]byte
		err := t.buildStep(ctx, d.view, func(tx *Tx) (err error) {
			version, err = versionTable.Get(tx, versionKey) // the local replica may lag
			return err
		})
		if err == nil && version.Now >= txn.VersionTables {
			return t.keepIndexes(ctx, atOpen)
		}
		if err == nil {
			err = t.buildStep(ctx, d.peek, func(tx *Tx) (err error) {
				rows, err = t.unindexedKeys(tx, nil)
				return err
			})
		}
		if err == nil && len(rows) > maxUnindexed {
			err = fmt.Errorf("%w: %s", ErrOldBuild, remedyIndexVersion)
		}
		return err
	})
	if t.canQuery() && errors.Is(err, ErrNoQuorum) { // a node must start while one of the table's groups is unavailable
		t.upkeep.regular = time.Time{}
		return nil
	}
	return err
}

// occasion is why indexes are built.
type occasion uint8

const (
	atOpen    occasion = iota // the functions take the lead, and a new index is refused if a row stays pending
	atRound                   // only indexes that are not usable
	atBacklog                 // the functions take the lead, because no leader checks their rows
)

const remedyIndexVersion = `indexes of large tables need database version 4: update all nodes, and run "banyan db upgrade"`

// repeatBuild calls build again after the errors that a change of the cluster or another builder causes.
func (d *database) repeatBuild(ctx context.Context, build func() error) error {
	for attempt := 1; ; attempt++ {
		err := build()
		passing := errors.Is(err, errViewOver) || errors.Is(err, ErrUnknown) || errors.Is(err, ErrConflict)
		if !passing || attempt == maxBuildAttempts || d.pause(ctx, attempt) != nil {
			return err
		}
	}
}

// canQuery reports whether all declared indexes are usable.
func (t *untypedTable) canQuery() bool {
	r := t.newest.Load()
	return !slices.ContainsFunc(t.indexes, func(x *index) bool { return r.usable(x) == nil })
}

// txRunner is update, view or peek.
type txRunner func(context.Context, func(*Tx) error) error

// buildStep runs one transaction of a build. It waits for a majority only if NewTable cannot return without it.
func (t *untypedTable) buildStep(ctx context.Context, run txRunner, fn func(*Tx) error) error {
	if t.canQuery() {
		return run(ctx, fn)
	}
	return databaseOf(t.db).awaitQuorum(ctx, run, fn)
}

// awaitQuorum runs one step of NewTable, and waits for a majority until ctx ends, or for the default timeout. A
// transaction alone fails at once on a node that knows that it is cut off.
func (d *database) awaitQuorum(ctx context.Context, run txRunner, fn func(*Tx) error) error {
	ctx, cancel := d.limit(ctx)
	defer cancel()
	for attempt := 0; ; attempt++ {
		if err := run(ctx, fn); !errors.Is(err, ErrNoQuorum) || d.pause(ctx, attempt) != nil {
			return err
		}
	}
}

// peek runs fn once. Each group is read at one moment, but not all at the same one, and nothing is validated.
func (d *database) peek(ctx context.Context, fn func(*Tx) error) error {
	if !d.users.enter() {
		return ErrClosed
	}
	defer d.users.leave()
	ctx, cancel := d.limit(ctx)
	defer cancel()
	tx := &Tx{db: d.DB, ctx: ctx, readOnly: true}
	defer tx.end()
	err := fn(tx)
	if errors.Is(err, ErrNoTable) { // the marks of a new table may still be prepared
		if _, stands := tx.failed(err); stands == nil {
			return fmt.Errorf("%w: the table is being created", errViewOver)
		}
	}
	return err
}

// refusal is a failure of a build that the program or its rows have caused, so that another attempt would fail too.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// buildIndexes takes the four steps. If a new index is refused, it is removed again, so that writers do not pay for it.
func (t *untypedTable) buildIndexes(ctx context.Context, at occasion) error {
	work, revision, err := t.storeIndexes(ctx, at)
	if err != nil || len(work) == 0 {
		return err
	}
	err = t.sweep(ctx, work, revision)
	for _, w := range work {
		if err == nil && w.stored.Complete == 0 {
			err = t.indexPending(ctx, w, at == atOpen)
		}
	}
	if _, refused := errors.AsType[refusal](err); refused {
		return errors.Join(err, t.dropIndexes(ctx, func(s storedIndex) bool {
			return s.Complete == 0 && slices.ContainsFunc(work, func(w indexWork) bool { return w.stored.ID == s.ID })
		}))
	}
	if err != nil {
		return err
	}
	return t.completeIndexes(ctx, work)
}

// storeIndexes is step 1. It returns the indexes that need a sweep, and the revision that has them.
func (t *untypedTable) storeIndexes(ctx context.Context, at occasion) (work []indexWork, revision uint64, err error) {
	d := databaseOf(t.db)
	var def definition
	err = t.buildStep(ctx, d.update, func(tx *Tx) (err error) {
		def, err = tx.current(t.tableRef)
		if err != nil {
			return err
		}
		changed, err := tx.hasLostRows(def.ref(t.name))
		if err != nil {
			return err
		}
		if changed {
			return tx.revise(t.name, &def) // it removes the indexes
		}
		for _, x := range t.indexes {
			s := def.stored(x)
			if s == nil {
				s, err = t.addIndex(tx, &def, x)
				if err != nil {
					return err
				}
			}
			if s.Complete == 0 && !s.admits(x) {
				s.admit(x)
				changed = true
			}
			if s.Complete != 0 && needsSweep(s, x, at) && string(s.Contender) != x.function() {
				s.Leader, s.Contender = nil, []byte(x.function())
				changed = true
			}
		}
		if !changed {
			return nil
		}
		return tx.revise(t.name, &def)
	})
	if err != nil {
		return nil, 0, err
	}
	t.learnRevised(&def.revised)
	for _, x := range t.indexes {
		s := def.stored(x)
		if s == nil {
			return nil, 0, errIndexReplaced
		}
		if needsSweep(s, x, at) {
			work = append(work, indexWork{x, *s, t.keysOf(s)})
		}
	}
	return work, def.Revision, nil
}

func needsSweep(s *storedIndex, x *index, at occasion) bool {
	if s.Complete == 0 || !s.admits(x) {
		return true
	}
	return at != atRound && !s.isLedBy(x)
}

// addIndex appends an index to def. At the limit, it removes the oldest one that t does not declare.
func (t *untypedTable) addIndex(tx *Tx, def *definition, x *index) (*storedIndex, error) {
	id, err := tx.nextID()
	if err == nil && len(def.Indexes) >= maxStoredIndexes {
		oldest := def.Indexes[slices.IndexFunc(def.Indexes, func(s storedIndex) bool { return !t.declares(&s) })].ID
		err = tx.dropIndexes(t.name, def, func(s storedIndex) bool { return s.ID == oldest })
	}
	def.Indexes = append(def.Indexes, storedIndex{Name: x.name, Type: x.codec.sig, Unique: x.unique, ID: id})
	return &def.Indexes[len(def.Indexes)-1], err
}

func (t *untypedTable) declares(s *storedIndex) bool { return slices.ContainsFunc(t.indexes, s.is) }

// completeIndexes is step 4.
func (t *untypedTable) completeIndexes(ctx context.Context, work []indexWork) error {
	d := databaseOf(t.db)
	var def definition
	err := t.buildStep(ctx, d.update, func(tx *Tx) (err error) {
		def, err = tx.current(t.tableRef)
		if err != nil {
			return err
		}
		changed := false
		for _, w := range work {
			s := def.stored(w.index)
			if s == nil || s.ID != w.stored.ID {
				return errIndexReplaced
			}
			switch {
			case s.Complete == 0: // other builders have not compared all rows
				s.Complete, s.Functions, s.Contender = def.Revision+1, nil, []byte(w.function())
			case w.stored.Complete == 0 && !s.admits(w.index):
				return errIndexReplaced
			}
			leads := string(s.Contender) == w.function()
			if leads {
				s.Leader, s.Contender = s.Contender, nil
			}
			if leads || !s.admits(w.index) {
				s.admit(w.index)
				changed = true
			}
		}
		if !changed {
			return nil
		}
		return tx.revise(t.name, &def)
	})
	if err != nil {
		return err
	}
	t.learnRevised(&def.revised)
	if len(def.Indexes) == 0 { // a group has lost its rows
		return errIndexReplaced
	}
	return nil
}

// dropIndexes removes the stored indexes that match.
func (t *untypedTable) dropIndexes(ctx context.Context, match func(storedIndex) bool) error {
	d := databaseOf(t.db)
	return t.buildStep(ctx, d.update, func(tx *Tx) error {
		def, err := tx.current(t.tableRef)
		if err != nil || !slices.ContainsFunc(def.Indexes, match) {
			return err
		}
		if err := tx.dropIndexes(t.name, &def, match); err != nil {
			return err
		}
		return t.revise(tx, def)
	})
}

// sweep is step 2. It reads one group after the other.
func (t *untypedTable) sweep(ctx context.Context, work []indexWork, revision uint64) error {
	d := databaseOf(t.db)
	layout := d.layout.get()
	for _, rest := range t.ranges(layout) {
		for more := true; more; {
			var page sweepPage
			err := t.buildStep(ctx, d.peek, func(tx *Tx) (err error) {
				if tx.layout() != layout {
					return errGroupSplit
				}
				page, err = t.readSweepPage(tx, work, revision, rest)
				return err
			})
			for i := 0; i < len(work) && err == nil; i++ {
				err = t.indexRows(ctx, work[i], page.unrecorded[i], sweptRows, nil)
			}
			if err != nil {
				return err
			}
			more = page.next != nil
			if more {
				rest.From = txn.SameSlot(page.next, rest.From)
			}
		}
	}
	return nil
}

type sweepPage struct {
	unrecorded [][][]byte // for each index, the keys of the rows that lack the right entry
	next       []byte     // the first key of the next page, or nil
}

// readSweepPage compares the first rows of a range with their records.
func (t *untypedTable) readSweepPage(tx *Tx, work []indexWork, revision uint64, s txn.Scan) (page sweepPage, err error) {
	m, err := tx.use(&t.tableRef, tx.layout().GroupOf(s.From))
	if err != nil {
		return page, err
	}
	if m.revision < revision {
		return page, fmt.Errorf("%w: it precedes the index", errViewOver)
	}
	r, err := t.revisedAt(tx, m)
	if err != nil {
		return page, err
	}
	var rows []row
	size := 0
	err = tx.rows([]txn.Scan{s}, false, func(key, value []byte) bool {
		if len(rows) == sweepRows || size > sweepBytes {
			page.next = key
			return false
		}
		rows = append(rows, row{key: key, value: value})
		size += len(key) + len(value)
		return true
	})
	records := make([]map[string][]byte, len(work))
	for i, w := range work {
		if stored := r.stored(w.index); stored == nil || stored.ID != w.stored.ID {
			return page, errIndexReplaced
		}
		if err == nil && len(rows) > 0 {
			records[i], err = w.keys.recordsOf(tx, s, rows[0].key, rows[len(rows)-1].key)
		}
	}
	if err != nil {
		return page, err
	}
	page.unrecorded = make([][][]byte, len(work))
	for _, stored := range rows {
		k, v := reflect.New(t.keyType).Interface(), reflect.New(t.valueType).Interface()
		if err := t.decodeRow(stored.key, stored.value, k, v); err != nil {
			return page, refusal{fmt.Errorf("index the row with the key %s: %w", t.keyText(stored.key), err)}
		}
		for i, w := range work {
			unrecorded, err := w.compare(stored.key, k, v, records[i][string(stored.key[txn.PrefixLen:])])
			if err != nil {
				return page, refusal{fmt.Errorf("the row with the key %s: %w", t.keyText(stored.key), err)}
			}
			if unrecorded {
				page.unrecorded[i] = append(page.unrecorded[i], stored.key)
			}
		}
	}
	return page, nil
}

// recordsOf returns the records of the rows from first to last in the slots of s, by the rows' keys without prefixes.
func (k indexKeys) recordsOf(tx *Tx, s txn.Scan, first, last []byte) (map[string][]byte, error) {
	s.From, s.To = k.record(txn.SameSlot(first, s.From)), append(k.record(txn.SameSlot(last, s.From)), 0)
	records := map[string][]byte{}
	err := tx.rows([]txn.Scan{s}, false, func(key, entry []byte) bool {
		records[string(key[txn.PrefixLen+1:])] = entry
		return true
	})
	return records, err
}

// compare reports whether a row has yet to be indexed, given the entry that its record names.
func (w indexWork) compare(key []byte, k, v typedPointer, recorded []byte) (unrecorded bool, err error) {
	if isPending(recorded) {
		return false, nil
	}
	value, err := w.valueOf(k, v)
	switch {
	case err != nil || bytes.Equal(recorded, w.keys.entry(value, key)):
		return false, err
	case recorded == nil && w.stored.Complete == 0:
		return true, nil
	case w.stored.Complete != 0 && w.stored.admits(w.index):
		return true, nil
	}
	return false, w.errChanged()
}

// indexPending is step 3. With strict, a row that cannot be indexed is an error, and otherwise it is logged.
func (t *untypedTable) indexPending(ctx context.Context, w indexWork, strict bool) error {
	d := databaseOf(t.db)
	var first error // why the first row stays pending
	for from := []byte(nil); ; {
		var keys [][]byte
		// peek would miss the entries of a commit that is still prepared.
		err := t.buildStep(ctx, d.view, func(tx *Tx) error {
			keys = nil
			return w.keys.eachPending(tx, from, func(row, _ []byte) bool {
				keys = append(keys, row)
				return len(keys) < sweepRows
			})
		})
		if err == nil {
			err = t.indexRows(ctx, w, keys, pendingRows, &first)
		}
		switch {
		case err != nil:
			return err
		case first != nil && strict:
			return refusal{first}
		case len(keys) == sweepRows:
			from = append(bytes.Clone(keys[len(keys)-1]), 0)
		default:
			t.upkeep.report(t, w.name, first)
			return nil
		}
	}
}

// rowSource is how rows have been found that may need an entry.
type rowSource uint8

const (
	sweptRows rowSource = iota
	pendingRows
	uncheckedRows
)

// indexRows gives rows their entries. It sets an empty *problem, if that is not nil, to the first problem of a row.
func (t *untypedTable) indexRows(ctx context.Context, w indexWork, keys [][]byte, from rowSource, problem *error) error {
	// After this many attempts the batch has one row, and a writer keeps changing it.
	const maxPendingAttempts = 12
	d := databaseOf(t.db)
	for size, limit := indexBatch, indexBatch; len(keys) > 0; {
		var batch [][]byte
		var left error
		attempts := 0
		err := t.buildStep(ctx, d.update, func(tx *Tx) error {
			attempts++
			if attempts > 1 { // a smaller batch meets fewer writers
				size = max(size/2, 1)
			}
			batch, left = keys[:min(size, len(keys))], nil
			if from != sweptRows && attempts > maxPendingAttempts {
				return nil
			}
			for _, key := range batch {
				why, err := t.indexRow(tx, w, key, from)
				if err != nil {
					return err
				}
				if left == nil {
					left = why
				}
			}
			return nil
		})
		if errors.Is(err, ErrTooLarge) && len(batch) > 1 { // the rows have long keys
			limit = len(batch) / 2
			size = limit
			continue
		}
		if err != nil {
			return err
		}
		if problem != nil && *problem == nil {
			*problem = left
		}
		keys = keys[len(batch):]
		if attempts == 1 {
			size = min(size+size/4+1, limit)
		}
	}
	return nil
}

// indexRow returns why the row is left pending, or why its entry was wrong.
func (t *untypedTable) indexRow(tx *Tx, w indexWork, key []byte, from rowSource) (why, err error) {
	r, err := t.revisedFor(tx, key)
	if err != nil {
		return nil, err
	}
	s := r.stored(w.index)
	if s == nil || s.ID != w.stored.ID || !s.admits(w.index) {
		return nil, errIndexReplaced
	}
	if from == uncheckedRows {
		if !s.isLedBy(w.index) {
			return nil, nil
		}
		if err := tx.write(txn.Write{Key: w.keys.unchecked(key), Delete: true}); err != nil {
			return nil, err
		}
	}
	recorded, _, err := tx.get(w.keys.record(key))
	if err != nil || isPending(recorded) != (from == pendingRows) { // a writer has been faster
		return nil, err
	}
	if from == sweptRows && recorded != nil && w.stored.Complete == 0 { // likewise
		return nil, nil
	}
	row, err := t.readIndexed(tx, key)
	if err != nil || row.v == nil {
		return nil, err
	}
	value, failed := w.valueOf(row.k, row.v)
	entry := w.keys.entry(value, key)
	if failed != nil {
		why, entry = fmt.Errorf("the row with the key %s: %w", t.keyText(key), failed), w.keys.pending(key)
	} else if w.unique && entry != nil {
		owner, taken, err := tx.get(entry)
		if err != nil {
			return nil, err
		}
		if taken && !bytes.Equal(owner, key) {
			why = t.errDuplicate(w.index, owner, key)
		}
	}
	if from == uncheckedRows && !bytes.Equal(entry, recorded) {
		why = fmt.Errorf("the function of index %q differs between two builds, as the row with the key %s shows: "+
			"give the index a new name in the build that has changed it", w.name, t.keyText(key))
	}
	if why != nil && from == pendingRows { // its time shows other builds that the index is still declared
		return why, tx.write(w.keys.pendingWrite(key))
	}
	writes, err := w.keys.appendMove(tx, w.keys.appendUnchecked(nil, s, w.index, key), key, entry)
	if err != nil {
		return nil, err
	}
	return why, tx.writeAll(writes)
}
