// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/banyan-go/banyan/contrib/postgres/internal/jsonb"
	"github.com/banyan-go/banyan/internal/external"
)

// The views @entities_v2, @elements_v2 and @logs_v2 show bytes by their type. Where that differs from the columns
// element and state, the column typed has an object with their replacements. It also has the row's version, because
// a commit function that was created before the column updates a row without clearing it.
//
// No node needs the column, so it is not a migration: adding it takes an exclusive lock, and would stop the logical
// subscribers of the table.

// typedStatus returns one of the constants below.
const typedStatus = `SELECT CASE
	WHEN NOT EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = '@rows'::regclass AND attname = 'typed') THEN
		CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_publication_tables WHERE schemaname = $1 AND tablename = '@@rows')
			AND EXISTS (SELECT FROM @rows) THEN 0 ELSE 1 END
	WHEN to_regclass('@entities_v2') IS NULL THEN 1 ELSE 2 END`

const (
	typedPublished = iota // the operator has to add the column, first on the subscribers
	typedMissing
	typedPresent
)

// typedOr returns the expression for a column of the row e.
func typedOr(column string) string {
	return "coalesce(CASE WHEN e.typed->>'version' = e.version::text THEN e.typed->'" + column + "' END, e." + column + ")"
}

// clearingTyped makes the commit function erase the typed copy of the value that it replaces.
func clearingTyped(function string) string {
	return strings.ReplaceAll(function, " SET version = ", " SET typed = NULL, version = ")
}

// prepareTyped adds the column and its views if it can. As in addViews, the server may refuse.
func (e *Engine) prepareTyped(ctx context.Context) error {
	if !e.dialect.functions {
		return nil
	}
	ask := e.sql(typedStatus, text(e.schema))
	status, err := single(e.query(ctx, e.pool, ask))
	if err == nil && status == typedMissing {
		if err := e.addTyped(ctx); err != nil && code(err) == "" {
			return err
		}
		status, err = single(e.query(ctx, e.pool, ask))
	}
	e.typed = status == typedPresent
	return err
}

func (e *Engine) addTyped(ctx context.Context) error {
	function, err := e.definition(ctx, clearingTyped(commitFunction))
	if err != nil {
		return err
	}
	_, err = e.update(ctx, e.pool, e.lockMigrations(),
		e.sql("SET LOCAL lock_timeout = '250ms'"), // commits queue behind the request for the lock
		e.sql("ALTER TABLE @rows ADD COLUMN IF NOT EXISTS typed jsonb"), function,
		e.sql("CREATE OR REPLACE VIEW @entities_v2 AS SELECT kind, name AS key, "+typedOr("state")+
			" AS state FROM @rows e WHERE kind IS NOT NULL AND element IS NULL"),
		e.sql("CREATE OR REPLACE VIEW @elements_v2 AS SELECT kind, name AS key, "+typedOr("element")+" AS element, "+
			typedOr("state")+" AS value FROM @rows e WHERE kind IS NOT NULL AND element IS NOT NULL"),
		e.sql("CREATE OR REPLACE VIEW @logs_v2 AS "+strings.Replace(logsView, "e.state", typedOr("state"), 1)))
	return err
}

// setTyped matches no row unless the commit was applied.
const setTyped = `UPDATE @rows r SET typed = p.typed::jsonb || jsonb_build_object('version', r.version)
	FROM unnest($1, $2, $3) p(t, k, typed) WHERE r.table_id = p.t AND r.key = p.k
		AND r.version = (SELECT version FROM @sessions WHERE id = $4 AND applied = $5)`

// withTyped adds a statement to the request of a commit if one of its rows has a typed copy.
func (e *Engine) withTyped(request []statement, c *external.Commit) []statement {
	var tables, keys, objects array
	for _, p := range c.Puts {
		if !e.typed || p.Shown.TypedElement == nil && p.Shown.TypedJSON == nil {
			continue
		}
		object, err := json.Marshal(struct {
			Element json.RawMessage `json:"element,omitempty"`
			State   json.RawMessage `json:"state,omitempty"`
		}{p.Shown.TypedElement, p.Shown.TypedJSON})
		if err == nil && jsonb.Accepts(object) {
			tables.bigint(int64(p.Table))
			keys.bytes(p.Bytes)
			objects.bytes(object)
		}
	}
	if tables.length == 0 {
		return request
	}
	return append(request, e.sql(setTyped, tables.as(bigints), keys.as(byteas), objects.as(texts),
		number(int64(c.Session)), number(int64(c.Seq))))
}
