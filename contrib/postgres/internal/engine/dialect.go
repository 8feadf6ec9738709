// SPDX-License-Identifier: Apache-2.0

package engine

import "github.com/banyan-go/banyan/internal/external"

// dialect is all that differs between the servers. See Engine.named for the @ in its statements.
type dialect struct {
	now, secondsLeft                  string // expressions: the server's clock, and the time until a lease expires
	unixTime                          string // the server's clock in seconds of Unix time
	beginRead, beginWrite             []statement
	beginBackup                       string
	beginStatements                   statement   // begins a commit that has statements of the user
	beforeStatements, afterStatements []statement // surround those
	functions                         bool        // the server has PL/pgSQL, and the catalogs of PostgreSQL
	migrations                        []migration
	views                             map[string]string // by name: the queries of views that no node needs, and so no migration has
	stepwise                          bool              // nodes may repeat each other's statements of a migration
	// commit returns the statements that begin a transaction and apply c. Their last result is that of the commit.
	commit func(e *Engine, c *external.Commit) []statement
}

// firstSchema is what both servers have.
func firstSchema(storage string) []string {
	return []string{
		`CREATE SEQUENCE IF NOT EXISTS @versions`,
		`CREATE TABLE IF NOT EXISTS @rows (
			table_id bigint NOT NULL, key bytea NOT NULL, slot integer NOT NULL, version bigint NOT NULL, value bytea NOT NULL,
			kind text, name text, element jsonb, state jsonb,
			PRIMARY KEY (table_id, key))` + storage,
		`CREATE TABLE IF NOT EXISTS @sessions (
			id bigint PRIMARY KEY, seq bigint NOT NULL, applied bigint NOT NULL, version bigint NOT NULL, used timestamptz NOT NULL)`,
		`CREATE TABLE IF NOT EXISTS @leases (id bigint PRIMARY KEY, node text NOT NULL, address text NOT NULL, expires timestamptz NOT NULL)`,
		`CREATE VIEW @entities AS SELECT kind, name AS key, state FROM @rows WHERE kind IS NOT NULL AND element IS NULL`,
		`CREATE VIEW @elements AS SELECT kind, name AS key, element, state AS value FROM @rows
			WHERE kind IS NOT NULL AND element IS NOT NULL`,
	}
}

// logsView shows the entries of logs. Their rows have no kind, which keeps them out of the views of firstSchema: it
// is in the column element, with the log, the cursor and the time. A row without a log hides the earlier entries of a
// deleted entity. DISTINCT removes the copies that a split makes. CASE keeps a condition on the time from casting
// other rows.
const logsView = `SELECT DISTINCT e.element->>'kind' AS kind, e.name AS key, e.element->>'log' AS log, e.element->>'cursor' AS cursor,
		(CASE WHEN e.kind IS NULL THEN e.element->>'time' END)::timestamptz AS time, e.state AS entry
	FROM @rows e WHERE e.kind IS NULL AND e.element->>'log' IS NOT NULL AND NOT EXISTS (
		SELECT FROM @rows cut WHERE cut.kind IS NULL AND cut.element IS NOT NULL AND cut.element->>'log' IS NULL
			AND cut.name = e.name AND cut.element->>'kind' = e.element->>'kind'
			AND cut.element->>'cursor' > (e.element->>'cursor') COLLATE "C")`

// On PostgreSQL a commit is a function, whose plans each connection caches. It runs at READ COMMITTED under the locks
// of locks.go, because SERIALIZABLE would abort commits that merely share an index page.
var postgreSQL = dialect{
	now:         "clock_timestamp()",
	unixTime:    "extract(epoch FROM clock_timestamp())",
	secondsLeft: "extract(epoch FROM expires - clock_timestamp())",
	// The timeout ends the snapshot of a node that has vanished, which would hold back VACUUM.
	beginRead: []statement{{sql: "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"},
		{sql: "SET LOCAL idle_in_transaction_session_timeout = '1min'"}},
	// Like pg_dump, a backup turns off transaction_timeout, which exists from version 17 on.
	beginBackup: "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL idle_in_transaction_session_timeout = '1h'; " +
		"SELECT set_config(name, '0', true) FROM pg_catalog.pg_settings WHERE name = 'transaction_timeout'",
	beginStatements:  statement{sql: "BEGIN"},
	beginWrite:       []statement{beginReadCommitted, {sql: "SELECT " + durable, silent: true}},
	beforeStatements: []statement{{sql: limitStatements, name: "banyan_limit", silent: true}},
	afterStatements:  []statement{{sql: "SET CONSTRAINTS ALL IMMEDIATE"}, {sql: avoidScans, name: "banyan_scans", silent: true}},
	functions:        true,
	migrations: []migration{{1, append(firstSchema(" WITH (fillfactor = 70)"),
		`CREATE INDEX @@rows_entity ON @rows (kind, name) WHERE kind IS NOT NULL`)},
		{2, []string{commitFunction}}},
	views:  map[string]string{"@logs": logsView},
	commit: callCommitFunction,
}

var (
	beginReadCommitted = statement{sql: "BEGIN ISOLATION LEVEL READ COMMITTED", name: "banyan_begin"}
	beginSerializable  = statement{sql: "BEGIN ISOLATION LEVEL SERIALIZABLE"}
)

// durable overrides a default of the server or the role that would acknowledge a commit too early.
const durable = "set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') IN ('off', 'local')"

// CockroachDB is serializable without locks, and has no functions in 19.2. Its schema changes are not transactional.
var cockroachDB = dialect{
	now:         "now()",
	unixTime:    "now()::DECIMAL",
	secondsLeft: "(expires - now())::DECIMAL",
	beginRead:   []statement{{sql: "BEGIN ISOLATION LEVEL SERIALIZABLE, READ ONLY"}},
	beginWrite:  []statement{beginSerializable},

	beginStatements: beginSerializable,
	// A historical read is never asked to restart. The pause is for the default --max-offset, so that it sees every
	// commit that was acknowledged before.
	beginBackup: "SELECT pg_sleep(0.6); BEGIN AS OF SYSTEM TIME '-1us'",
	migrations:  []migration{{1, firstSchema("")}, {2, nil}},
	stepwise:    true,
	commit:      guardedStatements,
}
