// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"
)

// named expands the names in a statement. @rows becomes "schema".prefix_rows, also at the start of a string constant.
// @@rows becomes prefix_rows, for names that cannot have a schema, such as that of a new index.
func (e *Engine) named(sql string) string { return e.names.Replace(sql) }

func (e *Engine) setSchema(schema string) {
	qualified := pgx.Identifier{schema}.Sanitize() + "." + e.prefix + "_"
	quoted := "'" + qualified
	if strings.ContainsAny(schema, `'\`) {
		quoted = "E'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(qualified)
	}
	e.schema = schema
	e.names = strings.NewReplacer("'@@", "'"+e.prefix+"_", "@@", e.prefix+"_", "'@", quoted, "@", qualified)
}

// VisibleTable is a query for the schema in which the search path finds the table $1. The second column says whether
// the table is safe to use: it is in the first schema, or the role owns it and has since been given a personal schema.
// It also finds a table in a schema that the server skips because the role lacks USAGE on it.
const VisibleTable = `SELECT schemaname::text, schemaname = current_schema() OR coalesce(tableowner = current_user
		AND current_schema() = current_user AND current_setting('search_path') LIKE '"$user"%', false)
	FROM pg_catalog.pg_tables WHERE tablename = $1 AND (schemaname = ANY (current_schemas(false))
		OR quote_ident(schemaname) = ANY (string_to_array(replace(current_setting('search_path'), ', ', ','), ',')))
	ORDER BY coalesce(array_position(current_schemas(false), schemaname), 1000) LIMIT 1`

// chooseSchema sets the schema of the tables, given the first one of the search path. Tables further along the path
// may be this deployment's or another's. A wrong guess would hide data or corrupt it, so the user has to choose.
func (e *Engine) chooseSchema(ctx context.Context, first string) error {
	switch {
	case e.wantedSchema != "":
		return nil
	case first == "":
		return refuse("the search_path has no schema that the role can use: create one, or set banyan_schema in the URL")
	}
	e.setSchema(first)
	found, err := only(e.query(ctx, e.pool, e.sql(VisibleTable, text(e.prefix+"_schema"))))
	if err != nil || len(found) == 0 {
		return err
	}
	f := fields{columns: found[0]}
	schema, safe := string(f.next()), string(f.next()) == "t"
	if !safe {
		return refuse("the search_path begins with the schema %[1]q, but the tables %[3]s_* are in %[2]q: "+
			"add banyan_schema=%[2]s to the URL to use them (the role needs USAGE on it), or banyan_schema=%[1]s for separate data", first, schema, e.prefix)
	}
	e.setSchema(schema)
	return nil
}
