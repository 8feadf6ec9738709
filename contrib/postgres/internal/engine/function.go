// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"strings"

	"github.com/banyan-go/banyan/internal/external"
)

// commitFunction has its version in its name, because builds of two versions may run side by side. The settings keep a
// plan that was made for an empty table from scanning a full one. Empty arrays are NULL.
//
// Starting a statement costs more than running it for one row. So a small commit uses the simplest statements, once for
// each row, and a large one uses one statement for all rows.
const commitFunction = `CREATE OR REPLACE FUNCTION @commit_2(session_id bigint, this_seq bigint, last_seq bigint,
	witness_id bigint, witness_seq bigint,
	lock_id bigint[], lock_exclusive integer[],
	read_table bigint[], read_key bytea[], read_version bigint[],
	count_table bigint[], count_from bytea[], count_to bytea[], count_rows bigint[],
	clear_table bigint[], delete_table bigint[], delete_key bytea[],
	put_table bigint[], put_key bytea[], put_slot integer[], put_value bytea[],
	put_kind text[], put_name text[], put_element text[], put_state text[])
RETURNS bigint LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET plan_cache_mode = force_generic_plan
AS $banyan$
DECLARE
	new_version bigint;
	n bigint;
	conflict boolean;
	unused boolean;
BEGIN
	IF current_setting('synchronous_commit') IN ('off', 'local') THEN
		PERFORM set_config('synchronous_commit', 'on', true);
	END IF;
	IF witness_id <> 0 THEN
		PERFORM FROM @sessions WHERE id = witness_id AND applied >= witness_seq;
		IF NOT FOUND THEN
			RETURN -1;
		END IF;
	END IF;
	FOR i IN 1 .. coalesce(cardinality(lock_id), 0) LOOP -- an assignment costs less than PERFORM
		unused := CASE WHEN lock_exclusive[i] = 1 THEN pg_advisory_xact_lock(lock_id[i]` + lockSpace + `) IS NULL
			ELSE pg_advisory_xact_lock_shared(lock_id[i]` + lockSpace + `) IS NULL END;
	END LOOP;

	IF cardinality(read_table) <= 3 THEN
		FOR i IN 1 .. cardinality(read_table) LOOP
			SELECT version INTO n FROM @rows WHERE table_id = read_table[i] AND key = read_key[i];
			conflict := conflict OR coalesce(n, 0) <> read_version[i];
		END LOOP;
	ELSE
		conflict := EXISTS (SELECT FROM (SELECT unnest(read_table) t, unnest(read_key) k, unnest(read_version) v) r
			WHERE r.v <> coalesce((SELECT version FROM @rows WHERE table_id = r.t AND key = r.k), 0));
	END IF;
	IF conflict THEN
		RETURN coalesce((SELECT 0 FROM @sessions WHERE id = session_id AND applied = last_seq), -1);
	END IF;
	IF count_table IS NOT NULL THEN
		FOR i IN 1 .. cardinality(count_table) LOOP
			IF count_to[i] IS NULL THEN
				SELECT count(*) INTO n FROM (SELECT FROM @rows WHERE table_id = count_table[i]
					AND key >= count_from[i] LIMIT count_rows[i] + 1) page;
			ELSE
				SELECT count(*) INTO n FROM (SELECT FROM @rows WHERE table_id = count_table[i]
					AND key >= count_from[i] AND key < count_to[i] LIMIT count_rows[i] + 1) page;
			END IF;
			IF n <> count_rows[i] THEN
				RETURN 0;
			END IF;
		END LOOP;
	END IF;

	new_version := nextval('@versions');
	UPDATE @sessions SET seq = this_seq, applied = this_seq, version = new_version, used = now()
		WHERE id = session_id AND seq < this_seq AND applied = last_seq;
	IF NOT FOUND THEN
		RETURN -1;
	END IF;

	IF clear_table IS NOT NULL THEN
		DELETE FROM @rows WHERE table_id = ANY (clear_table);
	END IF;
	IF delete_table IS NOT NULL THEN
		DELETE FROM @rows WHERE ctid = ANY (ARRAY(
			SELECT (SELECT ctid FROM @rows WHERE table_id = d.t AND key = d.k)
			FROM (SELECT unnest(delete_table) t, unnest(delete_key) k) d));
	END IF;
	IF cardinality(put_table) = 1 THEN
		UPDATE @rows SET version = new_version, value = put_value[1], state = put_state[1]::jsonb
			WHERE table_id = put_table[1] AND key = put_key[1];
		IF FOUND THEN
			RETURN new_version;
		END IF;
	END IF;
	INSERT INTO @rows (table_id, key, slot, version, value, kind, name, element, state)
		SELECT unnest(put_table), unnest(put_key), unnest(put_slot), new_version, unnest(put_value),
			unnest(put_kind), unnest(put_name), unnest(put_element)::jsonb, unnest(put_state)::jsonb
		ON CONFLICT (table_id, key) DO UPDATE SET version = excluded.version, value = excluded.value, state = excluded.state;
	RETURN new_version;
END $banyan$`

// lockSpace keeps apart the locks of services that have the same prefix in different schemas. Some existing tables have
// a commit function without it. They keep their lock ids, because running commits hold those: see definition.
const lockSpace = ` # ('@sessions'::regclass::bigint << 31)`

const callCommit = "SELECT @commit_2($1,$2,$3,$4,$5,$6,$7,$8,$9,$10,$11,$12,$13,$14,$15,$16,$17,$18,$19,$20,$21,$22,$23,$24,$25)"

// callCommitAfterPeers also checks Commit.Peers. If one is missing, the function gets a witness that does not exist.
var callCommitAfterPeers = strings.Replace(callCommit, "$4,", `CASE WHEN EXISTS (SELECT FROM unnest($26::bigint[], $27::bigint[]) w(id, seq)
	WHERE NOT EXISTS (SELECT FROM @sessions s WHERE s.id = w.id AND s.applied >= w.seq)) THEN -1 ELSE $4::bigint END,`, 1)

// commitArrays has the types of the arrays that commitFunction takes.
var commitArrays = [...]arrayType{
	bigints, integers,
	bigints, byteas, bigints,
	bigints, byteas, byteas, bigints,
	bigints, bigints, byteas,
	bigints, byteas, integers, byteas, texts, texts, texts, texts,
}

func callCommitFunction(e *Engine, c *external.Commit) []statement {
	var arrays [len(commitArrays)]array
	locks := arrays[:2]
	reads := arrays[2:5]
	counts := arrays[5:9]
	clears := &arrays[9]
	deletes := arrays[10:12]
	puts := arrays[12:]
	for _, l := range locksOf(e.prefix, c) {
		locks[0].bigint(l.id)
		if l.exclusive {
			locks[1].integer(1)
		} else {
			locks[1].integer(0)
		}
	}
	for _, r := range c.Reads {
		reads[0].bigint(int64(r.Table))
		reads[1].bytes(r.Bytes)
		reads[2].bigint(int64(r.Version))
	}
	for _, r := range c.Counts {
		counts[0].bigint(int64(r.Table))
		counts[1].bytes(r.From)
		counts[2].nullable(r.To)
		counts[3].bigint(int64(r.Rows))
	}
	for _, r := range c.Clears {
		clears.bigint(int64(r.Table))
	}
	for _, k := range c.Deletes {
		deletes[0].bigint(int64(k.Table))
		deletes[1].bytes(k.Bytes)
	}
	for _, p := range c.Puts {
		puts[0].bigint(int64(p.Table))
		puts[1].bytes(p.Bytes)
		puts[2].integer(int32(p.Slot))
		puts[3].bytes(p.Value)
		for i, column := range shownColumns(p.Shown) {
			puts[4+i].nullable(column)
		}
	}
	call := e.commitCall
	if len(c.Peers) > 0 {
		call = e.commitCallAfterPeers
	}
	call.params = make([]param, 0, 5+len(arrays))
	for _, n := range [...]uint64{c.Session, c.Seq, c.Applied, c.Witness.Session, c.Witness.Seq} {
		call.params = append(call.params, number(int64(n)))
	}
	for i, t := range commitArrays {
		call.params = append(call.params, arrays[i].as(t))
	}
	if len(c.Peers) > 0 {
		var sessions, seqs array
		for _, w := range c.Peers {
			sessions.bigint(int64(w.Session))
			seqs.bigint(int64(w.Seq))
		}
		call.params = append(call.params, sessions.as(bigints), seqs.as(bigints))
	}
	return e.withTyped([]statement{beginReadCommitted, call}, c)
}

// functionContains reports whether a function of the service exists and has a text in its body.
func (e *Engine) functionContains(ctx context.Context, function, part string) (bool, error) {
	n, err := single(e.query(ctx, e.pool, e.sql(
		"SELECT count(*) FROM pg_catalog.pg_proc WHERE oid = to_regproc($1) AND strpos(prosrc, $2) > 0",
		text(e.named(function)), text(e.named(part)))))
	return n > 0, err
}

// plainLocks counts the commit functions whose lock ids lack lockSpace. Tables of schema 1 have only @commit_1.
const plainLocks = `SELECT count(*) FROM pg_catalog.pg_proc
	WHERE oid IN (to_regproc($1), to_regproc($2)) AND strpos(prosrc, '::regclass') = 0`

// definition returns a statement of a migration, without lockSpace if this installation does not use it.
func (e *Engine) definition(ctx context.Context, sql string) (statement, error) {
	if !strings.Contains(sql, lockSpace) {
		return e.sql(sql), nil
	}
	n, err := single(e.query(ctx, e.pool, e.sql(plainLocks, text(e.named("@commit_1")), text(e.named("@commit_2")))))
	if n > 0 {
		sql = strings.ReplaceAll(sql, lockSpace, "")
	}
	return e.sql(sql), err
}

// prepareFunction creates the commit function again if it is missing or names the tables of another schema, as it does
// after ALTER SCHEMA RENAME.
func (e *Engine) prepareFunction(ctx context.Context) error {
	if !e.dialect.functions {
		return nil
	}
	e.commitCall = statement{sql: e.named(callCommit), name: "banyan_commit_2"}
	e.commitCallAfterPeers = statement{sql: e.named(callCommitAfterPeers), name: "banyan_commit_2_peers"}
	if current, err := e.functionContains(ctx, "@commit_2", " @sessions "); current || err != nil {
		return err
	}
	create, err := e.definition(ctx, commitFunction)
	if e.typed {
		create.sql = clearingTyped(create.sql)
	}
	if err == nil {
		_, err = e.update(ctx, e.pool, e.lockMigrations(), create)
	}
	return err
}
