// SPDX-License-Identifier: Apache-2.0

package db

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// mark is the row that a table has in each of its groups.
type mark struct {
	version  uint64 // of the row; it is not part of the value
	revision uint64 // of the table's definition
	emptied  bool   // the group has lost all its rows since that revision was made
}

// encode returns no bytes for revision 0, which is all that older builds know.
func (m mark) encode() []byte {
	if m.revision == 0 {
		return nil
	}
	b := binary.AppendUvarint(nil, m.revision)
	if m.emptied {
		b = append(b, 1)
	}
	return b
}

func decodeMark(version uint64, value []byte) mark {
	revision, n := binary.Uvarint(value)
	return mark{version: version, revision: revision, emptied: n > 0 && len(value) > n}
}

// usedMark is a mark that a transaction depends on.
type usedMark struct {
	table uint32
	mark
}

// use makes the transaction depend on the table's mark, so that none commits to a table that was dropped or revised
// meanwhile.
func (tx *Tx) use(t *tableRef, group uint64) (mark, error) {
	if err := tx.usable(); err != nil || t.system {
		return mark{}, err
	}
	p, err := tx.part(group)
	if err != nil {
		return mark{}, err
	}
	for _, used := range p.marks {
		if used.table == t.id {
			return used.mark, nil
		}
	}
	d := databaseOf(tx.db)
	key := txn.MarkKey(group, t.id)
	m := d.marks.of(group, t.id)
	// A view has no commit that would check a remembered mark. And after a read that found none, the commit would not.
	if _, read := p.reads[string(key)]; m.version != 0 && !tx.readOnly && !read {
		p.read(key, m.version)
	} else {
		value, ok, err := tx.get(key)
		if err != nil {
			return mark{}, err
		}
		if !ok {
			return mark{}, fmt.Errorf("db: table %q: %w", t.name, ErrNoTable)
		}
		m = decodeMark(p.reads[string(key)], value)
		d.marks.learn(group, t.id, m)
	}
	p.marks = append(p.marks, usedMark{t.id, m})
	return m, nil
}

// marks remembers the marks of tables, so that a transaction need not read one in each group that it writes to. What
// is remembered may be old. It is one of the transaction's reads all the same, so a commit that rests on an old one is
// a conflict, after which the mark is read again.
type marks struct {
	mu   sync.RWMutex
	seen map[markID]mark
}

type markID struct {
	group uint64
	table uint32
}

// markLimit bounds how many are remembered.
const markLimit = 8192

// of returns a mark, whose version is 0 if it is not known.
func (m *marks) of(group uint64, table uint32) mark {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.seen[markID{group, table}]
}

func (m *marks) learn(group uint64, table uint32, seen mark) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.seen == nil || len(m.seen) >= markLimit {
		m.seen = map[markID]mark{}
	}
	m.seen[markID{group, table}] = seen
}

// doubt forgets what is remembered of a key, if it is a mark.
func (m *marks) doubt(key []byte) {
	group, table, ok := txn.CutMark(key)
	if !ok {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.seen, markID{group, table})
}

// forget drops all that is remembered.
func (m *marks) forget() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.seen = nil
}
