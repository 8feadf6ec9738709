// SPDX-License-Identifier: Apache-2.0

package store

import "github.com/banyan-go/banyan/db"

// tables are the tables of a DB. They are opened by the first Space that needs them, before any shard is used.
type tables struct {
	kinds   *db.Table[string, kindRow]
	shards  *db.Table[rowKey, []byte]
	legacy  *db.Table[string, legacyRow]
	hints   *db.Table[string, hintRow]
	schemas *db.Table[schemaKey, Schema]
}

// tablesHandle is always a *tables. It keeps their types out of the packages that import place (ADR 066).
type tablesHandle interface{ isTables() }

func (*tables) isTables() {}

func tablesOf(d *DB) *tables { return d.tables.(*tables) }
