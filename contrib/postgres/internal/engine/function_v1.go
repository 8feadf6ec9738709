// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"strings"
)

// firstCommitFunction is what builds that know only schema 1 call. Like them, it finds the tables by the search path.
// The function that those builds create lacks the OID in the ids of its locks: see lockSpace.
const firstCommitFunction = `CREATE FUNCTION @commit_1(session_id bigint, this_seq bigint, last_seq bigint,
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
		IF NOT EXISTS (SELECT FROM @@sessions WHERE id = witness_id AND applied >= witness_seq) THEN
			RETURN -1;
		END IF;
	END IF;
	FOR i IN 1 .. cardinality(lock_id) LOOP -- an assignment costs less than PERFORM
		IF lock_exclusive[i] = 1 THEN
			unused := pg_advisory_xact_lock(lock_id[i] # ('@@sessions'::regclass::bigint << 31))::text;
		ELSE
			unused := pg_advisory_xact_lock_shared(lock_id[i] # ('@@sessions'::regclass::bigint << 31))::text;
		END IF;
	END LOOP;

	IF EXISTS (SELECT FROM (SELECT unnest(read_table) t, unnest(read_key) k, unnest(read_version) v) r
		WHERE r.v <> coalesce((SELECT version FROM @@rows WHERE table_id = r.t AND key = decode(r.k, 'hex')), 0)) THEN
		RETURN coalesce((SELECT 0 FROM @@sessions WHERE id = session_id AND applied = last_seq), -1);
	END IF;
	FOR i IN 1 .. cardinality(count_table) LOOP
		IF count_to[i] IS NULL THEN
			SELECT count(*) INTO found_rows FROM (SELECT FROM @@rows WHERE table_id = count_table[i]
				AND key >= decode(count_from[i], 'hex') LIMIT count_rows[i] + 1) page;
		ELSE
			SELECT count(*) INTO found_rows FROM (SELECT FROM @@rows WHERE table_id = count_table[i]
				AND key >= decode(count_from[i], 'hex') AND key < decode(count_to[i], 'hex') LIMIT count_rows[i] + 1) page;
		END IF;
		IF found_rows <> count_rows[i] THEN
			RETURN 0;
		END IF;
	END LOOP;

	UPDATE @@sessions SET seq = this_seq, applied = this_seq, version = nextval('@@versions'), used = now()
		WHERE id = session_id AND seq < this_seq AND applied = last_seq RETURNING version INTO new_version;
	IF NOT FOUND THEN
		RETURN -1;
	END IF;

	FOR i IN 1 .. cardinality(clear_table) LOOP
		DELETE FROM @@rows WHERE table_id = clear_table[i];
	END LOOP;
	IF cardinality(delete_table) > 0 THEN
		DELETE FROM @@rows WHERE ctid = ANY (ARRAY(
			SELECT (SELECT ctid FROM @@rows WHERE table_id = d.t AND key = decode(d.k, 'hex'))
			FROM unnest(delete_table, delete_key) d(t, k)));
	END IF;
	INSERT INTO @@rows (table_id, key, slot, version, value, kind, name, element, state)
		SELECT p.t, decode(p.k, 'hex'), p.s, new_version, decode(p.v, 'hex'),
			convert_from(decode(p.kind, 'hex'), 'UTF8'), convert_from(decode(p.name, 'hex'), 'UTF8'),
			convert_from(decode(p.element, 'hex'), 'UTF8')::jsonb, convert_from(decode(p.state, 'hex'), 'UTF8')::jsonb
		FROM (SELECT unnest(put_table) t, unnest(put_key) k, unnest(put_slot) s, unnest(put_value) v,
			unnest(put_kind) kind, unnest(put_name) AS name, unnest(put_element) element, unnest(put_state) state) p
		ON CONFLICT (table_id, key) DO UPDATE SET version = excluded.version, value = excluded.value, state = excluded.state;
	RETURN new_version;
END $$`

// callFirstCommitFunction adapts the parameters of commitFunction, for a role that may not migrate the schema.
func callFirstCommitFunction() string {
	arguments := []string{"$1, $2, $3, $4, $5"}
	for i, t := range commitArrays {
		format := "coalesce($%d, '{}')"
		switch t {
		case byteas:
			format = "ARRAY(SELECT encode(unnest($%d), 'hex'))"
		case texts:
			format = "ARRAY(SELECT encode(convert_to(unnest($%d), 'UTF8'), 'hex'))"
		}
		arguments = append(arguments, fmt.Sprintf(format, 6+i))
	}
	return "SELECT @commit_1(" + strings.Join(arguments, ", ") + ")"
}
