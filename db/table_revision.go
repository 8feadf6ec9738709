// SPDX-License-Identifier: Apache-2.0

package db

// A part of a table's definition changes while the table is in use, and every writer must obey it from the moment of
// the change. So a change raises the definition's revision, and writes the new number into all marks of the table, in
// one transaction. That makes the commit of anyone who has used an older mark fail. A handle that meets a mark with a
// higher number than it knows reads the definition again.

import (
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
)

func init() {
	banyan.RegisterType[revised]("#{}")
	banyan.RegisterType[storedIndex]("#{}")
}

// revised is the part of a definition that changes. One that a handle has published is not modified.
type revised struct {
	Revision uint64
	Schemas  [][]byte // that the values may have, oldest first
	Indexes  []storedIndex
	// Recovered says that groups have been recovered since this revision was made. It is set without a new one.
	Recovered bool `etf:",omitempty"`
	// OlderRows says that the table was in use before it had schemas, so a row may have fields that none of them shows.
	OlderRows bool `etf:",omitempty"`
}

func (r *revised) isZero() bool { return r.Revision == 0 && len(r.Schemas) == 0 && len(r.Indexes) == 0 }

func (r *revised) encode() string {
	encoded, err := etf.Marshal(*r)
	if err != nil {
		panic(err) // it has only numbers, strings and bytes
	}
	return string(encoded)
}

func decodeRevised(encoded string) (r revised, err error) {
	if err := etf.Unmarshal([]byte(encoded), &r); err != nil {
		return r, fmt.Errorf("a table definition is damaged: %w", err)
	}
	return r, nil
}

// unrevised is for tables that the database fills itself, which nobody can revise.
var unrevised = new(revised)

// revisedFor is use, and returns the table's revision. If the transaction commits, the result was current at that
// moment.
func (t *untypedTable) revisedFor(tx *Tx, key []byte) (*revised, error) {
	m, err := tx.use(&t.tableRef, tx.layout().GroupOf(key))
	if err != nil {
		return nil, err
	}
	return t.revisedAt(tx, m)
}

// revisedAt returns the revision of a mark that the transaction has used, or a later one.
func (t *untypedTable) revisedAt(tx *Tx, m mark) (*revised, error) {
	r := t.newest.Load()
	if r == nil {
		return unrevised, nil
	}
	if r.Revision >= m.revision {
		return r, nil
	}
	r, err := t.readRevised(tx)
	if err == nil && r.Revision < m.revision {
		err = fmt.Errorf("%w: the definition of table %q has changed", errViewOver, t.name)
	}
	return r, err
}

// readRevised reads the definition, and returns the newest revision that the handle knows after that.
func (t *untypedTable) readRevised(tx *Tx) (*revised, error) {
	def, err := tx.current(t.tableRef)
	if err != nil {
		return nil, tableError(t.name, err)
	}
	return t.learnRevised(&def.revised), nil
}

// learnRevised takes a committed revision, and returns the newest one.
func (t *untypedTable) learnRevised(r *revised) *revised {
	for {
		known := t.newest.Load()
		if known != nil && known.Revision >= r.Revision {
			return known
		}
		if t.newest.CompareAndSwap(known, r) {
			databaseOf(t.db).marks.forget() // each remembered one of this table would cost a transaction an attempt
			return r
		}
	}
}

// revise stores def, which the transaction has read with Tx.current and changed, as the next revision. The transaction
// must not use the table's rows.
func (t *untypedTable) revise(tx *Tx, def definition) error {
	tx.OnCommit(func() { t.learnRevised(&def.revised) })
	return tx.revise(t.name, &def)
}

// recoveredRevisions is more than a recovery can have lost, and a handle may still know.
const recoveredRevisions = 1 << 20

func (tx *Tx) revise(name string, def *definition) error {
	if err := tx.made(def.class()); err != nil {
		return err
	}
	lost, err := tx.hasLostRows(def.ref(name))
	if lost { // the new marks no longer show that
		err = tx.dropIndexes(name, def, anyIndex)
	}
	if err != nil {
		return err
	}
	def.Revision++
	if def.Recovered {
		def.Revision += recoveredRevisions
		def.Recovered = false
	}
	return errors.Join(tx.mark(def.ref(name)), tx.write(txn.Write{Key: definitionKey(name), Value: def.encode()}))
}
