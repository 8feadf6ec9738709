// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/external"
)

// rowsPerStatement keeps a statement below the protocol's limit of 65,535 parameters.
const rowsPerStatement = 1000

// guardedStatements is a commit on CockroachDB. It advances the session if the checks hold, and writes
// if the session has advanced. It needs no witness, because CockroachDB replicates synchronously.
func guardedStatements(e *Engine, c *external.Commit) []statement {
	request := []statement{beginSerializable}
	var p params
	add := func(sql string) { request, p = append(request, e.sql(sql, p...)), nil }
	bind := func(n uint64) string { return p.add(number(int64(n))) }
	advanced := func() string { return "id = " + bind(c.Session) + " AND applied = " + bind(c.Seq) }
	ifAdvanced := func() string { return "EXISTS (SELECT 1 FROM @sessions WHERE " + advanced() + ")" }
	key := func(k external.Key) string { return fmt.Sprintf("%d,%s::bytea", k.Table, p.add(bytea(k.Bytes))) }

	checks, end := fmt.Sprintf(`UPDATE @sessions SET seq = %s, applied = %[1]s, version = nextval('@versions'), used = now()
		WHERE id = %s AND seq < %[1]s AND applied = %[3]s`, bind(c.Seq), bind(c.Session), bind(c.Applied)), ""
	require := func(condition string) {
		checks += " AND (" + condition + ")"
		if len(p) > rowsPerStatement {
			add(checks + end) // a further statement takes the advance back if one of its checks fails
			checks, end = fmt.Sprintf("UPDATE @sessions SET applied = %s WHERE %s AND NOT (true", bind(c.Applied), advanced()), ")"
		}
	}
	reads, consistent := distinctReads(c.Reads)
	if !consistent {
		require("false")
	}
	for chunk := range slices.Chunk(reads, rowsPerStatement) {
		var keys, versions []string
		present := 0
		for _, r := range chunk {
			k := key(r.Key)
			keys, versions = append(keys, "("+k+")"), append(versions, "("+k+","+bind(r.Version)+")")
			if r.Version != 0 {
				present++
			}
		}
		require(fmt.Sprintf(`SELECT count(*) = %d AND count(CASE WHEN (table_id, key, version) IN (%s) THEN 1 END) = %[1]d
			FROM @rows WHERE (table_id, key) IN (%[3]s)`, present, strings.Join(versions, ","), strings.Join(keys, ",")))
	}
	for _, r := range c.Counts {
		require(fmt.Sprintf("SELECT count(*) = %d FROM @rows WHERE %s", r.Rows, within(r.Range, &p)))
	}
	add(checks + end)
	for _, r := range c.Clears {
		add(fmt.Sprintf("DELETE FROM @rows WHERE table_id = %d AND %s", r.Table, ifAdvanced()))
	}
	for chunk := range slices.Chunk(c.Deletes, rowsPerStatement) {
		var keys []string
		for _, k := range chunk {
			keys = append(keys, "("+key(k)+")")
		}
		add(fmt.Sprintf("DELETE FROM @rows WHERE (table_id, key) IN (%s) AND %s", strings.Join(keys, ","), ifAdvanced()))
	}
	for chunk := range slices.Chunk(c.Puts, rowsPerStatement) {
		var values []string
		for _, put := range chunk {
			value := fmt.Sprintf("(%s,%d,%s::bytea", key(put.Key), put.Slot, p.add(bytea(put.Value)))
			for _, column := range shownColumns(put.Shown) {
				value += "," + p.add(nullableText(column)) + "::text"
			}
			values = append(values, value+")")
		}
		add(fmt.Sprintf(`UPSERT INTO @rows (table_id, key, slot, version, value, kind, name, element, state)
			SELECT t, k, s, (SELECT version FROM @sessions WHERE id = %s), v, kind, name, element::jsonb, state::jsonb
			FROM (VALUES %s) p(t, k, s, v, kind, name, element, state) WHERE %s`,
			bind(c.Session), strings.Join(values, ","), ifAdvanced()))
	}
	add(fmt.Sprintf("SELECT coalesce((SELECT CASE applied WHEN %s THEN version WHEN %s THEN 0 END FROM @sessions WHERE id = %s), -1)",
		bind(c.Seq), bind(c.Applied), bind(c.Session)))
	return request
}

// distinctReads returns each row once, and reports whether no row was read in two versions.
func distinctReads(reads []external.Row) (distinct []external.Row, consistent bool) {
	type key struct {
		table uint32
		bytes string
	}
	versions := map[key]uint64{}
	for _, r := range reads {
		k := key{r.Table, string(r.Bytes)}
		if version, seen := versions[k]; !seen {
			versions[k], distinct = r.Version, append(distinct, r)
		} else if version != r.Version {
			return nil, false
		}
	}
	return distinct, true
}
