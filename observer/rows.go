// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/ops"
)

func loadTables(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	list, err := o.view.Tables(ctx, banyan.Atom(q.Get("node")))
	return struct {
		ops.Tables
		Database bool // its tables have a page of their own
	}{list, o.shows(ops.DatabaseFeature)}, err
}

// rowsPage is a page of a table of the database, or of an ets table.
type rowsPage struct {
	Table        string
	Node         banyan.Atom `shown:",omitzero"` // of an ets table
	From, Search string
	ops.RowPage

	address url.Values // of the first page
}

// rowQueryOf reads a search and a cursor from an address.
func rowQueryOf(table string, q url.Values) ops.RowQuery {
	query := ops.RowQuery{Table: table, From: strings.TrimSpace(q.Get("from")), Search: strings.TrimSpace(q.Get("q"))}
	query.Backward = q.Get("before") != ""
	query.Cursor, _ = base64.RawURLEncoding.DecodeString(cmp.Or(q.Get("before"), q.Get("at"))) // else the first page
	return query
}

func newRowsPage(query ops.RowQuery, q url.Values) rowsPage {
	address := maps.Clone(q)
	for _, name := range []string{"at", "before", "format", "live"} {
		address.Del(name)
	}
	return rowsPage{Table: query.Table, From: query.From, Search: query.Search, address: address}
}

// FirstPage, PreviousPage and NextPage return the queries of those pages, or "".
func (v rowsPage) FirstPage() string    { return v.pageAt("at", nil, len(v.Previous) > 0) }
func (v rowsPage) PreviousPage() string { return v.pageAt("before", v.Previous, len(v.Previous) > 0) }
func (v rowsPage) NextPage() string     { return v.pageAt("at", v.Next, len(v.Next) > 0) }

func (v rowsPage) pageAt(name string, cursor []byte, exists bool) string {
	if !exists {
		return ""
	}
	q := maps.Clone(v.address)
	q.Set(name, base64.RawURLEncoding.EncodeToString(cursor))
	return "?" + q.Encode()
}

func loadTable(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	query := rowQueryOf(q.Get("name"), q)
	v := newRowsPage(query, q)
	v.Node = cmp.Or(banyan.Atom(q.Get("node")), o.view.Via(), o.node.Name())
	var err error
	v.RowPage, err = o.view.TableRows(ctx, v.Node, query)
	switch {
	case errors.Is(err, ets.ErrNoTable):
		err = trouble{What: "Table not found", Why: fmt.Sprintf("%s has no table %q: its owner may have exited.", v.Node, v.Table), Link: "tables", Text: "See all tables"}
	case errors.Is(err, ets.ErrAccess):
		err = trouble{What: "This table is private", Why: "Only its owner can read it. Inspect the owner's state instead.", Link: "tables", Text: "See all tables"}
	}
	return v, err
}

// placeTables begins the names of the tables in which package place stores states, reminders and the outbox.
const placeTables = "banyan_place"

const placeRowsDenied = "These rows need the operator role"

func loadRows(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	query := rowQueryOf(q.Get("table"), q)
	v := newRowsPage(query, q)
	if who.role < Operator && strings.HasPrefix(v.Table, placeTables) {
		return nil, trouble{What: placeRowsDenied, Link: "database", Text: "See all tables",
			Why: "The tables of package place hold the stored state of entities. " + o.roleRemedy()}
	}
	var err error
	v.RowPage, err = o.database().Rows(ctx, query)
	if code, _, _ := banyan.ErrorCode(err); code == "db.no_table" { // this package does not link db
		return nil, trouble{What: "Table not found", Why: reason(err), Link: "database", Text: "See all tables"}
	}
	return v, err
}
