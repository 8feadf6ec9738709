// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
)

// Target describes where a capture will be stored.
type Target struct {
	// Limit is the size of a commit. It has Data and the rows of tables whose id is in use. Those of a new id may be
	// written ahead, in several commits.
	Limit int
	// RowSize returns how much of a commit a row takes. It may be nil for a state without tables.
	RowSize func(Row) int
}

// Capture is a state as it is stored.
type Capture struct {
	Data   []byte
	Tables []uint64 // the ids that Data refers to, also in unknown fields; rows of other ids are obsolete
	Rows   []Row    // those that have changed
}

// Capture encodes the state if it has changed, or if force is set. Otherwise Data is nil.
func (t *Tracker) Capture(to Target, force bool) (c Capture, changed bool, err error) {
	known, err := t.encodeFor(to)
	if err != nil {
		return c, false, err
	}
	tables, err := t.currentTables()
	if err != nil {
		return c, false, err
	}
	k, err := t.carry(known, tables)
	if err != nil {
		return c, false, err
	}
	changed = t.differs(known)
	if changed || force {
		c, err = t.store(k.splice([]byte(magic), known), k, tables, to)
		if err != nil {
			return Capture{}, false, err
		}
		t.known, t.kept = known, k
		t.accepted.uncaptured = false
	}
	for i, table := range tables {
		if !changed && !force && table != t.tables[i] { // both are empty
			tables[i], *t.slot(i) = t.tables[i], t.tables[i]
			tables[i].rollBack()
		} else if table != nil {
			table.undo = nil
		}
	}
	t.tables = tables
	return c, changed, t.resetAccepted()
}

// encodeFor stops as soon as it is certain that store would refuse the state.
func (t *Tracker) encodeFor(to Target) ([]byte, error) {
	e := t.newEncoder(max(to.Limit, len(t.known))) // a state that has not changed need not fit
	err := e.value(t.typ.plan, t.state)
	switch {
	case !errors.Is(err, errLimit):
		return e.buf, err
	case t.Tuples && len(t.tables) == 0 && !TermExceeds(t.state, to.Limit): // see legacy
		return t.encode()
	}
	return nil, t.refuse(&e, to)
}

func (t *Tracker) refuse(e *encoder, to Target) error {
	return e.explain(t.typ.plan, t.state, "the state", to.Limit, remedyState)
}

// Changed reports whether the state differs from the last capture, or cannot be encoded.
func (t *Tracker) Changed() bool {
	e := t.newEncoder(len(t.known)) // what is longer has changed
	err := e.value(t.typ.plan, t.state)
	return err != nil || t.differs(e.buf)
}

func (t *Tracker) differs(known []byte) bool {
	changed := t.accepted.uncaptured || !bytes.Equal(known, t.known)
	for i, old := range t.tables {
		now := *t.slot(i)
		changed = old.settle() || now != old && now.Len()+old.Len() > 0 || changed
	}
	return changed
}

// currentTables returns the tables that the state has now. One that was assigned from elsewhere is replaced by a copy:
// its rows belong to another field or entity, or have been deleted.
func (t *Tracker) currentTables() ([]*Table, error) {
	tables := make([]*Table, len(t.tables))
	for i := range tables {
		slot := t.slot(i)
		if *slot != nil && (!slices.Contains(t.tables, *slot) || slices.Contains(tables[:i], *slot)) {
			*slot = (*slot).detached()
		}
		tables[i] = *slot
		if *slot != nil && (*slot).err != nil {
			return nil, at("."+pathName(t.typ.tables[i]), (*slot).err)
		}
	}
	return tables, nil
}

// settle forgets the edits that changed nothing, and reports whether there are others.
func (t *Table) settle() bool {
	if t == nil {
		return false
	}
	for key, was := range t.undo {
		if bytes.Equal(was.data, t.elements[key]) {
			delete(t.undo, key)
		}
	}
	return len(t.undo) > 0
}

// carry returns the unknown fields for known, and adds theirs to the elements that have been set.
func (t *Tracker) carry(known []byte, tables []*Table) (*kept, error) {
	if t.kept == nil && !slices.ContainsFunc(slices.Concat(tables, t.tables), func(t *Table) bool { return t != nil && t.foreign }) {
		return nil, nil
	}
	type element struct {
		table *Table
		key   string
	}
	var c carrier
	var set []element
	root := c.root()
	c.pair(node{t.typ.plan, t.known, t.kept}, node{t.typ.plan, known, nil}, root, stateKey)
	for i, table := range tables {
		p := t.typ.tables[i][len(t.typ.tables[i])-1].plan.elem
		if old := t.tables[i]; old != nil && old.foreign && !slices.Contains(tables, old) {
			for _, key := range sortedKeys(old.elements) {
				c.remove(t.split(p, old.elements[key]))
			}
			for _, key := range sortedKeys(old.undo) {
				c.remove(t.split(p, old.undo[key].data))
			}
		}
		if table == nil {
			continue
		}
		for _, key := range sortedKeys(table.undo) {
			was := table.undo[key]
			old, now := t.split(p, was.data), t.split(p, table.elements[key])
			if was.deleted || now.data == nil {
				c.remove(old)
			}
			if now.data == nil || now.kept != nil { // a copied table brings its own
				continue
			}
			if old.data != nil && !was.deleted {
				c.pair(old, now, root, strconv.Itoa(len(set)))
			} else {
				c.add(now, root, strconv.Itoa(len(set)))
			}
			set = append(set, element{table, key})
		}
	}
	if err := c.finish(); err != nil {
		return nil, err
	}
	for i, e := range set {
		if k := root.child(strconv.Itoa(i)); k != nil {
			e.table.elements[e.key], e.table.foreign = k.splice(nil, e.table.elements[e.key]), true
		}
	}
	return root.child(stateKey), nil
}

// split separates the known and the unknown fields of an element, which may be nil.
func (t *Tracker) split(p *plan, data []byte) node {
	if data == nil {
		return node{}
	}
	v, d := reflect.New(p.typ).Elem(), decoder{rules: t.rules}
	var e encoder
	k, err := d.decode(p, v, data)
	if err != nil || e.value(p, v) != nil { // an unmarshaler has changed its mind
		return node{}
	}
	return node{p, e.buf, k}
}

// store completes a capture of data, which has placeholders for tables. It changes the tables only if it succeeds.
func (t *Tracker) store(data []byte, k *kept, tables []*Table, to Target) (c Capture, err error) {
	if len(data) > to.Limit && t.Tuples && len(tables) == 0 {
		c.Data = t.legacy(k, to)
		if c.Data != nil {
			return c, nil
		}
	}
	room := to.Limit - len(data) - len(tables)*idSize
	if room < 0 {
		return c, t.refuse(new(t.newEncoder(len(data))), to)
	}
	ids := make([]uint64, len(tables))
	for i, table := range tables {
		var rows []Row
		path := t.typ.tables[i]
		ids[i], rows, err = table.changes(path[len(path)-1].plan, to, &room)
		if err != nil {
			return c, at("."+pathName(path), err)
		}
		c.Rows = append(c.Rows, rows...)
	}
	for i, table := range tables {
		if table != nil {
			table.id, table.unsaved = ids[i], nil
		}
	}
	c.Data, err = replaceTables(data, func(b []byte, r *reader) []byte {
		major, id := r.head()
		if major == majorNegative { // a placeholder; the others are in unknown fields
			id = ids[id]
		}
		if id != 0 {
			c.Tables = append(c.Tables, id)
		}
		return appendMarker(b, id)
	})
	return c, err
}

// idSize bounds how much larger a marker is than its placeholder.
const idSize = 8

// legacy returns the state as Erlang terms, or nil if they are too large or lose something. A state that was stored
// in that form may be too large with the names of its fields, and must still be saved.
func (t *Tracker) legacy(k *kept, to Target) []byte {
	data := appendLegacy(t.typ.plan, t.state, k)
	if data == nil || len(data) > to.Limit {
		return nil
	}
	return data
}

// changes returns the id that t is to have and the rows to write, and subtracts from room those that must be in the
// same commit as the state.
//
// If the changes do not fit, all elements are written under a new id. That is refused unless a quarter of them have
// changed, so that the cost of a turn stays proportional to its changes.
func (t *Table) changes(p *plan, to Target, room *int) (id uint64, rows []Row, err error) {
	if t == nil || t.id == 0 && len(t.elements) == 0 {
		return 0, nil, nil
	}
	keys := slices.Collect(maps.Keys(t.undo))
	for key := range t.unsaved {
		if _, listed := t.undo[key]; !listed {
			keys = append(keys, key)
		}
	}
	size := 0
	for _, key := range keys {
		row := Row{t.id, key, t.elements[key]}
		if to.RowSize(row) > to.Limit {
			return 0, nil, at(storedKeyStep(p.key, key), tooLarge("the element", to.Limit, "", remedyDivide))
		}
		rows, size = append(rows, row), size+to.RowSize(row)
	}
	switch {
	case t.id != 0 && size <= *room:
		*room -= size
		return t.id, rows, nil
	case t.id != 0 && 4*len(keys) < len(t.elements) && len(t.unsaved) == 0:
		return 0, nil, fmt.Errorf("%w: the turn changes %d elements, which take %d bytes, and there is room for %d: change "+
			"fewer in one turn", ErrTooLarge, len(keys), size, *room)
	}
	for id == 0 { // random, because the rows of a deleted table may outlast their entity
		id = rand.Uint64()
	}
	rows = rows[:0]
	for key, value := range t.elements {
		rows = append(rows, Row{id, key, value})
	}
	return id, rows, nil
}
