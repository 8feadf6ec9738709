// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/db"
)

// RecordedKinds returns the kinds of entities that any build has stored in the database, in order. It returns none if
// this build stores nothing there.
func (d *DB) RecordedKinds(ctx context.Context) (names []string, err error) {
	if tablesOf(d).shards == nil {
		return nil, nil
	}
	err = eachRow(ctx, d.db, tablesOf(d).kinds, func(name string, row kindRow) error {
		if row.InDB && !strings.HasPrefix(name, processPrefix) {
			names = append(names, name)
		}
		return nil
	})
	return names, err
}

// kindRow returns the zero row for a kind that no build has declared.
func (d *DB) kindRow(ctx context.Context, kind string) (row kindRow, err error) {
	err = d.view(ctx, func(tx *db.Tx) (err error) {
		row, err = tablesOf(d).kinds.Get(tx, kind)
		return err
	})
	return row, err
}

// WasSavedElsewhere reports whether one of Owners is a kind that builds have saved, but never in the database.
func (d *DB) WasSavedElsewhere(ctx context.Context, owner string) (bool, error) {
	name, entities := SplitOwner(owner)
	if !entities {
		return false, nil
	}
	schemas, err := d.Schemas(ctx, SchemaKey{owner, "state"}) // first: a start writes them after the row of the kind
	if err != nil || len(schemas) == 0 {
		return false, err
	}
	row, err := d.kindRow(ctx, name)
	return row.Shards != 0 && !row.InDB, err
}

// HasEntities reports whether a kind has a stored entity. It reads at most one of each shard.
func (d *DB) HasEntities(ctx context.Context, kind string) (bool, error) {
	row, err := d.kindRow(ctx, kind)
	if err != nil || !row.InDB {
		return false, err
	}
	s := &Space{d: d, name: kind, shards: row.Shards}
	reads := func(want *wanted, id shardID) { want.rows(id.from(stateKey(""))) }
	empty, err := readShards(ctx, s, reads, func(tx *db.Tx, p Part) (bool, error) {
		return d.hasNoRecords(tx, s.partID(p))
	})
	if err != nil || slices.Contains(empty, false) {
		return err == nil, err
	}
	if row.Migrated {
		return false, nil
	}
	return s.hasLegacyRecords(ctx)
}

var errFound = errors.New("found")

func (s *Space) hasLegacyRecords(ctx context.Context) (bool, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	err := s.legacyRecords(ctx, func(Stored) { stop(errFound) })
	if context.Cause(ctx) == errFound {
		return true, nil
	}
	return false, err
}
