// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
)

// Target describes where a capture will be stored.
type Target struct {
	// Limit is the most bytes that Data and Rows may have together; a row counts RowOverhead more than its content.
	Limit, RowOverhead int
	MaxRows            int
	// Legacy says that builds of earlier releases must be able to read it.
	Legacy bool
}

// Capture is a state as it is stored.
type Capture struct {
	Data   []byte
	Tables []uint64 // the ids that Data refers to, also in unknown fields; rows of other ids are obsolete
	Rows   []Row    // those that have changed
}

// Capture encodes the state if it has changed, or if force is set. Otherwise Data is nil.
func (t *Tracker) Capture(to Target, force bool) (c Capture, changed bool, err error) {
	known, err := t.encode()
	if err != nil {
		return c, false, err
	}
	tables, err := t.currentTables()
	if err != nil {
		return c, false, err
	}
	k := t.carry(known, tables)
	if changed = t.differs(known); changed || force {
		if c, err = t.store(k.splice([]byte(magic), known), k, tables, to); err != nil {
			return Capture{}, false, err
		}
		t.known, t.kept = known, k
	}
	for i, table := range tables {
		if !changed && !force && table != t.tables[i] { // both are empty
			tables[i], *t.slot(i) = t.tables[i], t.tables[i]
		} else if table != nil {
			table.undo = nil
		}
	}
	t.tables = tables
	return c, changed, nil
}

// Changed reports whether the state differs from the last capture, or cannot be encoded.
func (t *Tracker) Changed() bool {
	known, err := t.encode()
	return err != nil || t.differs(known)
}

func (t *Tracker) differs(known []byte) bool {
	changed := !bytes.Equal(known, t.known)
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
		if tables[i] = *slot; *slot != nil && (*slot).err != nil {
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
func (t *Tracker) carry(known []byte, tables []*Table) *kept {
	if t.kept == nil && !slices.ContainsFunc(tables, func(t *Table) bool { return t != nil && t.foreign }) {
		return nil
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
		if table == nil {
			continue
		}
		p := t.typ.tables[i][len(t.typ.tables[i])-1].plan.elem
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
	c.finish()
	for i, e := range set {
		if k := root.child(strconv.Itoa(i)); k != nil {
			e.table.elements[e.key], e.table.foreign = k.splice(nil, e.table.elements[e.key]), true
		}
	}
	return root.child(stateKey)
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
	size := len(data)
	for _, table := range tables {
		size += table.inlineSize()
	}
	if to.Legacy || size > to.Limit && t.lossy != nil && len(tables) == 0 {
		if c.Data = t.legacy(data, k, to); c.Data != nil {
			return c, nil
		}
	}
	if size > to.Limit || to.Legacy {
		return c, t.tooLarge(size, len(data), to.Limit)
	}
	room := min(to.MaxRows, (to.Limit-size)/max(to.RowOverhead, 1))
	for _, table := range tables {
		c.Rows = table.flush(c.Rows, room)
	}
	c.Data, err = replaceTables(data, func(b []byte, r *reader) []byte {
		var m marker
		if r.major() != majorUint { // in an unknown field
			m, _ = r.marker() // checked when it was kept
		} else if table := tables[r.int()]; table != nil {
			m = table.marker()
		}
		if m.id != 0 {
			c.Tables = append(c.Tables, m.id)
		}
		return appendMarker(b, m.id, m.inline)
	})
	return c, err
}

// legacy returns the form that earlier releases read, or nil if it is too large. They accepted states that are too
// large with the names of their fields, so those are stored as before.
func (t *Tracker) legacy(current []byte, k *kept, to Target) []byte {
	if to.Legacy {
		if data, _ := appendLegacy(t.typ.plan, t.state, k, current); len(data) <= to.Limit {
			return data
		}
	}
	data, exact := appendLegacy(t.typ.plan, t.state, k, nil)
	if !exact || t.lossy == nil || len(data) > to.Limit {
		return nil
	}
	t.lossy(fmt.Errorf("it has %d bytes, and fits only as Erlang terms: move its largest field to a place.Map", len(current)))
	return data
}

func (t *Tracker) tooLarge(size, plain, limit int) error {
	switch {
	case size <= limit:
		return fmt.Errorf("%w: until \"banyan db upgrade\" its %d bytes are stored twice, and the limit is %d", ErrTooLarge, size, limit)
	case size-plain > plain:
		return fmt.Errorf("%w: the turn writes %d bytes, and the limit is %d: set fewer or smaller elements of a place.Map "+
			"in one turn", ErrTooLarge, size, limit)
	}
	return fmt.Errorf("%w: it has %d bytes, and the limit is %d: keep its largest collection in a place.Map", ErrTooLarge, size, limit)
}

// markerSize bounds a marker without its inline elements.
const markerSize = 24

// inlineSize bounds the size of the marker if no element were moved to a row.
func (t *Table) inlineSize() int {
	size := markerSize
	if t == nil {
		return size
	}
	for key := range t.inline {
		size += len(key) + max(len(t.elements[key]), 1)
	}
	for key := range t.undo {
		if _, counted := t.inline[key]; !counted {
			size += len(key) + max(len(t.elements[key]), 1)
		}
	}
	return size
}

// flush appends rows until there are limit of them. What the turn has edited goes first; the rest stays inline.
func (t *Table) flush(rows []Row, limit int) []Row {
	if t == nil {
		return rows
	}
	move := func(key string) {
		if len(rows) >= limit {
			t.markInline(key)
			return
		}
		if delete(t.inline, key); t.id == 0 && t.elements[key] == nil {
			return
		}
		for t.id == 0 { // random, because the rows of a deleted table may outlast their entity
			t.id = rand.Uint64()
		}
		rows = append(rows, Row{t.id, key, t.elements[key]})
	}
	for key := range t.undo {
		move(key)
	}
	for key := range t.inline {
		move(key)
	}
	if len(t.inline) == 0 {
		t.inline = nil // ranging over an emptied map takes as long as over the full one
	}
	return rows
}

func (t *Table) marker() marker {
	m := marker{id: t.id}
	for key := range t.inline {
		value := t.elements[key]
		if value == nil {
			value = []byte{itemDeleted}
		}
		m.inline = append(m.inline, entry{bytesOf(key), value})
	}
	return m
}
