// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/external"
)

// dialect is all that differs between the servers. In its statements, @ stands for the prefix of the tables.
type dialect struct {
	now, secondsLeft       string // expressions: the server's clock, and the time until a lease expires
	unixTime               string // the server's clock in seconds of Unix time
	beginRead, beginBackup string
	beforeWrite            string // precedes the statements of a request that writes
	migrations             []migration
	views                  map[string]string // by name: the queries of views that no node needs, and so no migration has
	stepwise               bool              // nodes may repeat each other's statements of a migration
	// migrate returns the requests that apply the statements of a migration, and record that.
	migrate func(lock int64, record string, statements []string) []string
	commit  func(prefix string, c *external.Commit) string
}

// firstSchema is what both servers have. docs/postgres.md describes the tables.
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
	beginRead:   "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL idle_in_transaction_session_timeout = '1min'",
	beginBackup: "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL idle_in_transaction_session_timeout = '1h'",
	beforeWrite: readCommitted + "SELECT " + durable + ";",
	migrations: []migration{{1, append(firstSchema(" WITH (fillfactor = 70)"),
		`CREATE INDEX @rows_entity ON @rows (kind, name) WHERE kind IS NOT NULL`, commitFunction)}},
	views: map[string]string{"@logs": logsView},
	migrate: func(lock int64, record string, statements []string) []string {
		first := []string{fmt.Sprintf("%sSELECT pg_advisory_xact_lock(%d)", readCommitted, lock), schemaTable, record}
		return []string{strings.Join(append(first, statements...), ";\n")} // one transaction
	},
	commit: callCommitFunction,
}

const (
	readCommitted = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;"
	// durable overrides a default of the server or the role that would acknowledge a commit too early.
	durable = "set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') IN ('off', 'local')"
)

// commitFunction has its version in its name, because builds of two versions may run side by side. The settings keep a
// plan that was made for an empty table from scanning a full one.
const commitFunction = `CREATE FUNCTION @commit_1(session_id bigint, this_seq bigint, last_seq bigint,
	witness_id bigint, witness_seq bigint,
	lock_id bigint[], lock_exclusive integer[],
	read_table bigint[], read_key text[], read_version bigint[],
	count_table bigint[], count_from text[], count_to text[], count_rows bigint[],
	clear_table bigint[], delete_table bigint[], delete_key text[],
	put_table bigint[], put_key text[], put_slot integer[], put_value text[],
	put_kind text[], put_name text[], put_element text[], put_state text[])
RETURNS bigint LANGUAGE plpgsql
SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off SET enable_bitmapscan = off
SET jit = off SET plan_cache_mode = force_generic_plan
AS $$
DECLARE
	new_version bigint;
	found_rows bigint;
	unused text;
BEGIN
	IF current_setting('synchronous_commit') IN ('off', 'local') THEN
		PERFORM set_config('synchronous_commit', 'on', true);
	END IF;
	IF witness_id <> 0 THEN
		IF NOT EXISTS (SELECT FROM @sessions WHERE id = witness_id AND applied >= witness_seq) THEN
			RETURN -1;
		END IF;
	END IF;
	FOR i IN 1 .. cardinality(lock_id) LOOP -- an assignment costs less than PERFORM
		IF lock_exclusive[i] = 1 THEN
			unused := pg_advisory_xact_lock(lock_id[i])::text;
		ELSE
			unused := pg_advisory_xact_lock_shared(lock_id[i])::text;
		END IF;
	END LOOP;

	IF EXISTS (SELECT FROM (SELECT unnest(read_table) t, unnest(read_key) k, unnest(read_version) v) r
		WHERE r.v <> coalesce((SELECT version FROM @rows WHERE table_id = r.t AND key = decode(r.k, 'hex')), 0)) THEN
		RETURN coalesce((SELECT 0 FROM @sessions WHERE id = session_id AND applied = last_seq), -1);
	END IF;
	FOR i IN 1 .. cardinality(count_table) LOOP
		IF count_to[i] IS NULL THEN
			SELECT count(*) INTO found_rows FROM (SELECT FROM @rows WHERE table_id = count_table[i]
				AND key >= decode(count_from[i], 'hex') LIMIT count_rows[i] + 1) page;
		ELSE
			SELECT count(*) INTO found_rows FROM (SELECT FROM @rows WHERE table_id = count_table[i]
				AND key >= decode(count_from[i], 'hex') AND key < decode(count_to[i], 'hex') LIMIT count_rows[i] + 1) page;
		END IF;
		IF found_rows <> count_rows[i] THEN
			RETURN 0;
		END IF;
	END LOOP;

	UPDATE @sessions SET seq = this_seq, applied = this_seq, version = nextval('@versions'), used = now()
		WHERE id = session_id AND seq < this_seq AND applied = last_seq RETURNING version INTO new_version;
	IF NOT FOUND THEN
		RETURN -1;
	END IF;

	FOR i IN 1 .. cardinality(clear_table) LOOP
		DELETE FROM @rows WHERE table_id = clear_table[i];
	END LOOP;
	IF cardinality(delete_table) > 0 THEN
		DELETE FROM @rows WHERE ctid = ANY (ARRAY(
			SELECT (SELECT ctid FROM @rows WHERE table_id = d.t AND key = decode(d.k, 'hex'))
			FROM unnest(delete_table, delete_key) d(t, k)));
	END IF;
	INSERT INTO @rows (table_id, key, slot, version, value, kind, name, element, state)
		SELECT p.t, decode(p.k, 'hex'), p.s, new_version, decode(p.v, 'hex'),
			convert_from(decode(p.kind, 'hex'), 'UTF8'), convert_from(decode(p.name, 'hex'), 'UTF8'),
			convert_from(decode(p.element, 'hex'), 'UTF8')::jsonb, convert_from(decode(p.state, 'hex'), 'UTF8')::jsonb
		FROM (SELECT unnest(put_table) t, unnest(put_key) k, unnest(put_slot) s, unnest(put_value) v,
			unnest(put_kind) kind, unnest(put_name) AS name, unnest(put_element) element, unnest(put_state) state) p
		ON CONFLICT (table_id, key) DO UPDATE SET version = excluded.version, value = excluded.value, state = excluded.state;
	RETURN new_version;
END $$`

func callCommitFunction(prefix string, c *external.Commit) string {
	var locks [2]array
	for _, l := range locksOf(prefix, c) {
		if locks[0].number(l.id); l.exclusive {
			locks[1].number(1)
		} else {
			locks[1].number(0)
		}
	}
	var reads [3]array
	for _, r := range c.Reads {
		reads[0].number(int64(r.Table))
		reads[1].bytes(r.Bytes)
		reads[2].number(int64(r.Version))
	}
	var counts [4]array
	for _, r := range c.Counts {
		counts[0].number(int64(r.Table))
		counts[1].bytes(r.From)
		counts[2].nullable(r.To)
		counts[3].number(int64(r.Rows))
	}
	var removals [3]array
	for _, r := range c.Clears {
		removals[0].number(int64(r.Table))
	}
	for _, k := range c.Deletes {
		removals[1].number(int64(k.Table))
		removals[2].bytes(k.Bytes)
	}
	var puts [8]array
	for _, p := range c.Puts {
		puts[0].number(int64(p.Table))
		puts[1].bytes(p.Bytes)
		puts[2].number(int64(p.Slot))
		puts[3].bytes(p.Value)
		for i, column := range shownColumns(p.Shown) {
			puts[4+i].nullable(column)
		}
	}
	sql := fmt.Appendf(nil, "%sSELECT %s_commit_1(%d,%d,%d,%d,%d", readCommitted, prefix, c.Session, c.Seq, c.Applied, c.Witness.Session, c.Witness.Seq)
	for _, a := range slices.Concat(locks[:], reads[:], counts[:], removals[:], puts[:]) {
		sql = a.appendTo(append(sql, ','))
	}
	return string(append(sql, ')'))
}

// CockroachDB is serializable without locks, and has no functions in 19.2. Its schema changes are not transactional.
var cockroachDB = dialect{
	now:         "now()",
	unixTime:    "now()::DECIMAL",
	secondsLeft: "(expires - now())::DECIMAL",
	beginRead:   "BEGIN ISOLATION LEVEL SERIALIZABLE, READ ONLY",
	// A historical read is never asked to restart. The pause is for the default --max-offset, so that it sees every
	// commit that was acknowledged before.
	beginBackup: "SELECT pg_sleep(0.6); BEGIN AS OF SYSTEM TIME '-1us'",
	migrations:  []migration{{1, firstSchema("")}},
	stepwise:    true,
	migrate: func(_ int64, record string, statements []string) []string {
		return slices.Concat([]string{schemaTable}, statements, []string{record})
	},
	commit: guardedStatements,
}

// guardedStatements advances the session if the checks hold, and writes if the session has advanced. It needs no
// witness, because CockroachDB replicates synchronously.
func guardedStatements(prefix string, c *external.Commit) string {
	rows, sessions := prefix+"_rows", prefix+"_sessions"
	key := func(k external.Key) string { return fmt.Sprintf("(%d,%s)", k.Table, bytea(k.Bytes)) }
	var sql strings.Builder
	fmt.Fprintf(&sql, `BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE %s SET seq = %d, applied = %[2]d, version = nextval('%s_versions'),
		used = now() WHERE id = %d AND seq < %[2]d AND applied = %[5]d`, sessions, c.Seq, prefix, c.Session, c.Applied)
	// One version of each row may exist, so the counts are equal only if all rows are as they were read.
	read, present := map[string]bool{}, map[string]bool{}
	for _, r := range c.Reads {
		if k := key(r.Key); r.Version == 0 {
			read[k] = true
			present[k+",0"] = false
		} else {
			read[k], present[fmt.Sprintf("%s,%d)", strings.TrimSuffix(k, ")"), r.Version)] = true, true
		}
	}
	var versions []string
	for tuple, exists := range present {
		if exists {
			versions = append(versions, tuple)
		}
	}
	if len(present) > len(read) { // a row was read in two versions
		sql.WriteString(" AND false")
	} else if len(read) > 0 {
		match := "false"
		if versions != nil {
			match = "(table_id, key, version) IN (" + strings.Join(versions, ",") + ")"
		}
		fmt.Fprintf(&sql, ` AND (SELECT count(*) = %d AND count(CASE WHEN %s THEN 1 END) = %[1]d FROM %[3]s WHERE (table_id, key) IN (%[4]s))`,
			len(versions), match, rows, strings.Join(slices.Sorted(maps.Keys(read)), ","))
	}
	for _, r := range c.Counts {
		fmt.Fprintf(&sql, " AND (SELECT count(*) FROM %s WHERE %s) = %d", rows, within(r.Range), r.Rows)
	}
	advanced := fmt.Sprintf("EXISTS (SELECT 1 FROM %s WHERE id = %d AND applied = %d)", sessions, c.Session, c.Seq)
	for _, r := range c.Clears {
		fmt.Fprintf(&sql, "; DELETE FROM %s WHERE table_id = %d AND %s", rows, r.Table, advanced)
	}
	if len(c.Deletes) > 0 {
		var keys []string
		for _, k := range c.Deletes {
			keys = append(keys, key(k))
		}
		fmt.Fprintf(&sql, "; DELETE FROM %s WHERE (table_id, key) IN (%s) AND %s", rows, strings.Join(keys, ","), advanced)
	}
	if len(c.Puts) > 0 {
		var values []string
		for _, p := range c.Puts {
			value := fmt.Sprintf("(%d,%s,%d,%s", p.Table, bytea(p.Bytes), p.Slot, bytea(p.Value))
			for _, column := range shownColumns(p.Shown) {
				if column == nil {
					value += ",NULL::text"
				} else {
					value += "," + text(string(column))
				}
			}
			values = append(values, value+")")
		}
		fmt.Fprintf(&sql, `; UPSERT INTO %s (table_id, key, slot, version, value, kind, name, element, state)
			SELECT t, k, s, (SELECT version FROM %s WHERE id = %d), v, kind, name, element::jsonb, state::jsonb
			FROM (VALUES %s) p(t, k, s, v, kind, name, element, state) WHERE %s`,
			rows, sessions, c.Session, strings.Join(values, ","), advanced)
	}
	fmt.Fprintf(&sql, `; SELECT coalesce((SELECT CASE applied WHEN %d THEN version WHEN %d THEN 0 END FROM %s WHERE id = %d), -1); COMMIT`,
		c.Seq, c.Applied, sessions, c.Session)
	return sql.String()
}
