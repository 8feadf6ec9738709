// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/banyan-go/banyan/internal/external"
)

// The table @schema has a row for each migration that has been applied. Its column needs is the lowest number of
// migrations that a build must know to use the tables, so a migration that only adds does not prevent a rollback.
const schemaTable = `CREATE TABLE IF NOT EXISTS @schema (
	version bigint PRIMARY KEY, needs bigint NOT NULL, service text NOT NULL, id bigint NOT NULL,
	applied timestamptz NOT NULL DEFAULT now())`

// migration is statements that can be repeated.
type migration struct {
	needs      int
	statements []string
}

// Prepare implements external.Engine. With a current schema and all views it only reads.
func (e *Engine) Prepare(ctx context.Context) (uint64, error) {
	results, err := e.query(ctx, e.pool, "SELECT version(), current_setting('server_encoding')")
	if err != nil {
		return 0, err
	}
	if len(results) != 1 || len(results[0]) != 1 {
		return 0, errResult
	}
	f := fields{columns: results[0][0]}
	if e.dialect = postgreSQL; strings.Contains(string(f.next()), "CockroachDB") {
		e.dialect = cockroachDB
	}
	if encoding := string(f.next()); encoding != "UTF8" {
		return 0, refuse("the database has the encoding %s: create one with ENCODING 'UTF8'", encoding)
	}
	for {
		applied, id, err := e.readSchema(ctx)
		if err != nil {
			return 0, err
		}
		if applied >= len(e.dialect.migrations) {
			return id, e.addViews(ctx)
		}
		if err := e.migrate(ctx, applied+1); err != nil {
			return 0, fmt.Errorf("migrate the tables %s_* to version %d: %w", e.prefix, applied+1, err)
		}
	}
}

// addViews creates the views that are missing. The server may refuse, because the role lacks the privilege or another
// node was faster: only a failure to reach it is an error.
func (e *Engine) addViews(ctx context.Context) error {
	for name, query := range e.dialect.views {
		_, err := e.query(ctx, e.pool, e.named(fmt.Sprintf(
			"DO $$ BEGIN IF to_regclass('%s') IS NULL THEN CREATE VIEW %[1]s AS %s; END IF; END $$", name, query)))
		if err != nil && code(err) == "" {
			return fmt.Errorf("create the view %s: %w", e.named(name), err)
		}
	}
	return nil
}

func refuse(format string, args ...any) error { //lint:any as fmt.Errorf
	return marked{fmt.Errorf(format, args...), external.ErrRefused}
}

func (e *Engine) readSchema(ctx context.Context) (applied int, id uint64, err error) {
	results, err := e.query(ctx, e.pool, e.named("SELECT version, needs, service, id FROM @schema ORDER BY version"))
	if code(err) == undefinedTable {
		return 0, 0, nil
	} else if err != nil || len(results) != 1 {
		return 0, 0, cmp.Or[error](err, errResult)
	}
	for _, columns := range results[0] {
		f := fields{columns: columns}
		version, needs, service, own := f.number(), f.number(), string(f.next()), f.number()
		switch {
		case f.invalid:
			return 0, 0, errResult
		case service != string(textBytes(e.service)):
			return 0, 0, refuse("the tables %s_* belong to the service %q: set banyan_prefix in the URL to another prefix", e.prefix, service)
		case needs > int64(len(e.dialect.migrations)):
			return 0, 0, refuse("the tables %s_* have version %d, and this build knows %d: run a newer build", e.prefix, version,
				len(e.dialect.migrations))
		case version == 1:
			id = uint64(own)
		}
		applied = int(version)
	}
	return applied, id, nil
}

// migrate applies a migration. Other nodes may be doing the same.
func (e *Engine) migrate(ctx context.Context, version int) error {
	m := e.dialect.migrations[version-1]
	record := fmt.Sprintf("INSERT INTO @schema (version, needs, service, id) VALUES (%d, %d, %s, %d)",
		version, m.needs, text(e.service), rand.Int64()|1)
	for _, sql := range e.dialect.migrate(lockBase(e.prefix), record, m.statements) {
		_, err := e.query(ctx, e.pool, e.named(sql))
		if e.dialect.stepwise {
			// On CockroachDB 19.2, a connection that lost a race to create a table may see a table of its own.
			e.pool.Reset()
		}
		switch {
		case code(err) == uniqueViolation:
			return nil // another node has recorded it
		case err != nil && (code(err) != duplicateTable || !e.dialect.stepwise):
			return err
		}
	}
	return nil
}
