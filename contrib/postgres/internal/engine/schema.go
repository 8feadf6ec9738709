// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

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

// prepareSchema creates or migrates the tables. With a current schema and all views it only reads.
func (e *Engine) prepareSchema(ctx context.Context) (uint64, error) {
	results, err := e.query(ctx, e.pool, e.sql("SELECT version(), current_setting('server_encoding'), current_schema(), current_user"))
	if err != nil {
		return 0, err
	}
	if len(results) != 1 || len(results[0]) != 1 {
		return 0, errResult
	}
	f := fields{columns: results[0][0]}
	e.dialect = postgreSQL
	if strings.Contains(string(f.next()), "CockroachDB") {
		e.dialect = cockroachDB
	}
	if encoding := string(f.next()); encoding != "UTF8" {
		return 0, refuse("the database has the encoding %s: create one with ENCODING 'UTF8'", encoding)
	}
	if err := e.chooseSchema(ctx, string(f.next())); err != nil {
		return 0, err
	}
	role := string(f.next())
	if e.dialect.functions {
		e.stalls.sql.Store(new(e.named(terminateStalled)))
	}
	for {
		applied, id, err := e.readSchema(ctx)
		if err != nil {
			return 0, err
		}
		if applied >= len(e.dialect.migrations) {
			if err := e.prepareTyped(ctx); err != nil {
				return 0, fmt.Errorf("create the view %s: %w", e.named("@entities_v2"), err)
			}
			if err := e.prepareFunction(ctx); err != nil {
				return 0, fmt.Errorf("create the function %s, which needs the role that owns it: %w", e.named("@commit_2"), err)
			}
			return id, e.addViews(ctx)
		}
		if err := e.migrate(ctx, applied+1); err != nil {
			if applied == 0 && code(err) == insufficientPrivilege {
				return 0, fmt.Errorf("create the tables %s_*: %w: as the owner of the schema, run GRANT USAGE, CREATE ON SCHEMA %s TO %s",
					e.prefix, err, pgx.Identifier{e.schema}.Sanitize(), pgx.Identifier{role}.Sanitize())
			}
			if code(err) == insufficientPrivilege {
				return 0, fmt.Errorf("migrate the tables %s_* to version %d: %w: start one node with the role that owns them",
					e.prefix, applied+1, err)
			}
			return 0, fmt.Errorf("migrate the tables %s_* to version %d: %w", e.prefix, applied+1, err)
		}
	}
}

// addViews creates the views that are missing. The server may refuse, because the role lacks the privilege or another
// node was faster: only a failure to reach it is an error.
func (e *Engine) addViews(ctx context.Context) error {
	for name, query := range e.dialect.views {
		_, err := e.query(ctx, e.pool, e.sql(fmt.Sprintf(
			"DO $$ BEGIN IF to_regclass('%s') IS NULL THEN CREATE VIEW %[1]s AS %s; END IF; END $$", name, query)))
		if err != nil && code(err) == "" {
			return fmt.Errorf("create the view %s: %w", e.named(name), err)
		}
	}
	return nil
}

func refuse(format string, args ...any) error {
	return marked{fmt.Errorf(format, args...), external.ErrRefused}
}

func (e *Engine) readSchema(ctx context.Context) (applied int, id uint64, err error) {
	results, err := e.query(ctx, e.pool, e.sql("SELECT version, needs, service, id FROM @schema ORDER BY version"))
	if code(err) == undefinedTable {
		return 0, 0, nil
	} else if err != nil || len(results) != 1 {
		return 0, 0, cmp.Or[error](err, errResult)
	}
	for _, columns := range results[0] {
		f := fields{columns: columns}
		version := f.number()
		needs := f.number()
		service := string(f.next())
		own := f.number()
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
	create := e.sql(schemaTable)
	record := e.sql("INSERT INTO @schema (version, needs, service, id) VALUES ($1, $2, $3, $4)",
		number(int64(version)), number(int64(m.needs)), text(e.service), number(rand.Int64()|1))
	var steps []statement
	for _, sql := range m.statements {
		step, err := e.definition(ctx, sql)
		if err != nil {
			return err
		}
		steps = append(steps, step)
	}
	var err error
	if e.dialect.stepwise {
		err = e.applySteps(ctx, slices.Concat([]statement{create}, steps, []statement{record}))
	} else {
		_, err = e.update(ctx, e.pool, append([]statement{e.lockMigrations(), create, record}, steps...)...)
	}
	if code(err) == uniqueViolation {
		return nil // another node has recorded it
	}
	return err
}

func (e *Engine) lockMigrations() statement {
	return e.sql("SELECT pg_advisory_xact_lock($1)", number(lockBase(e.prefix)))
}

// applySteps runs each statement in a transaction of its own.
func (e *Engine) applySteps(ctx context.Context, steps []statement) error {
	for _, step := range steps {
		_, err := e.query(ctx, e.pool, step)
		// On CockroachDB 19.2, a connection that lost a race to create a table may see a table of its own.
		e.pool.Reset()
		if err != nil && code(err) != duplicateTable {
			return err
		}
	}
	return nil
}
