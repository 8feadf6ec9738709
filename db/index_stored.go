// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/banyan-go/banyan/db/internal/txn"
)

// storedIndex is an index in the definition of its table. Name, Type and Unique identify it.
type storedIndex struct {
	Name   string
	Type   string
	Unique bool
	// ID is from the numbers of tables. An index that is built again gets a new one.
	ID uint32
	// Complete is the revision from which each row has been indexed or is pending. It is 0 until then.
	Complete uint64
	// Functions has the ids of those that may write entries, oldest first. A handle with another one writes pending
	// entries.
	Functions [][]byte
	// Leader is the function that has compared all rows, and checks what the others write: see index_check.go. It is
	// empty while Contender compares the rows in order to become it.
	Leader, Contender []byte
}

const (
	// maxFunctions bounds storedIndex.Functions. A build that is dropped from it checks the rows again.
	maxFunctions = 16
	// maxStoredIndexes bounds those of a table, including the ones that are no longer declared.
	maxStoredIndexes = 48
)

func (s *storedIndex) is(x *index) bool {
	return s.Name == x.name && s.Type == x.codec.sig && s.Unique == x.unique
}

func (s *storedIndex) admits(x *index) bool {
	return s.is(x) && slices.ContainsFunc(s.Functions, func(id []byte) bool { return string(id) == x.function() })
}

func (s *storedIndex) isLedBy(x *index) bool { return s.is(x) && string(s.Leader) == x.function() }

// admit lets the function of x write entries.
func (s *storedIndex) admit(x *index) {
	s.Functions = slices.DeleteFunc(s.Functions, func(id []byte) bool { return string(id) == x.function() })
	s.Functions = append(s.Functions, []byte(x.function()))
	s.Functions = s.Functions[max(0, len(s.Functions)-maxFunctions):]
}

// stored returns nil if x is not stored.
func (r *revised) stored(x *index) *storedIndex {
	for i := range r.Indexes {
		if r.Indexes[i].is(x) {
			return &r.Indexes[i]
		}
	}
	return nil
}

// usable returns the stored index that answers the queries of x, or nil.
func (r *revised) usable(x *index) *storedIndex {
	if s := r.stored(x); s != nil && s.Complete != 0 && s.admits(x) {
		return s
	}
	return nil
}

// functionFor returns the declared index that writes the entries of s, or nil.
func (t *untypedTable) functionFor(s *storedIndex) *index {
	for _, x := range t.indexes {
		if s.admits(x) {
			return x
		}
	}
	return nil
}

// nextID takes a number for a table or an index.
func (tx *Tx) nextID() (uint32, error) {
	id := uint32(firstTable)
	b, ok, err := tx.get(nextKey())
	if err != nil {
		return 0, err
	}
	if ok && len(b) == 4 {
		id = binary.BigEndian.Uint32(b)
	}
	return id, tx.write(txn.Write{Key: nextKey(), Value: binary.BigEndian.AppendUint32(nil, id+1)})
}

// emptyID removes the rows that have an id in the slots of a table: its own, or that of one of its indexes.
func (tx *Tx) emptyID(ref tableRef, id uint32) (err error) {
	for _, r := range ref.ranges(tx.layout()) {
		prefix := txn.Prefix(binary.BigEndian.Uint16(r.From[1:]), id)
		err = errors.Join(err, tx.write(txn.Write{Key: prefix, Clear: true, More: r.More}))
	}
	return err
}

// dropIndexes removes the indexes that match from def, and their rows. The caller must revise the table.
func (tx *Tx) dropIndexes(name string, def *definition, match func(storedIndex) bool) (err error) {
	for _, s := range def.Indexes {
		if match(s) {
			err = errors.Join(err, tx.emptyID(def.ref(name), s.ID))
		}
	}
	def.Indexes = slices.DeleteFunc(def.Indexes, match)
	return err
}

func anyIndex(storedIndex) bool { return true }

// hasLostRows reports whether the table may have lost rows since its last revision: a group has begun again empty, or
// was recovered. Its indexes may then lack entries, or name rows that are gone. The error is ErrNoTable if Convert has
// closed the table.
func (tx *Tx) hasLostRows(ref tableRef) (bool, error) {
	lost := ref.revised.Recovered
	for _, group := range ref.groups(tx.layout()) {
		value, ok, err := tx.get(txn.MarkKey(group, ref.id))
		if err != nil {
			return false, err
		}
		if !ok {
			return false, fmt.Errorf("%w: it is being converted", ErrNoTable)
		}
		lost = lost || decodeMark(0, value).emptied
	}
	return lost, nil
}

// definitionsWhere returns those that match, by the names of their tables.
func (tx *Tx) definitionsWhere(match func(definition) bool) (map[string]definition, error) {
	found := map[string]definition{}
	return found, tx.definitions(func(name string, def definition) error {
		if match(def) {
			found[name] = def
		}
		return nil
	})
}

// flagRecovered is a part of a recovery, which may have kept a part of a transaction over several groups. It writes
// only to the meta group, because other groups may have yet to be recovered.
func (tx *Tx) flagRecovered() error {
	tables, err := tx.definitionsWhere(func(def definition) bool { return def.Revision > 0 })
	for name, def := range tables {
		def.Recovered = true
		err = errors.Join(err, tx.write(txn.Write{Key: definitionKey(name), Value: def.encode()}))
	}
	return err
}

// reviseRecovered makes the open handles of the flagged tables build their indexes again. If this node stops first,
// NewTable or a round of indexUpkeep finds the flag.
func (d *database) reviseRecovered(ctx context.Context) error {
	return d.update(ctx, func(tx *Tx) error {
		tables, err := tx.definitionsWhere(func(def definition) bool { return def.Recovered })
		for name, def := range tables {
			if failed := tx.revise(name, &def); !errors.Is(failed, ErrNoTable) {
				err = errors.Join(err, failed)
			}
		}
		return err
	})
}
