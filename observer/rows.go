// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/introspect"
)

func loadTables(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	list, err := o.view.Tables(ctx, banyan.Atom(q.Get("node")))
	return struct {
		introspect.Tables
		Database bool // its tables have a page of their own
	}{list, o.showsDatabase()}, err
}

// tableRows is a page of a table inside a node.
type tableRows struct {
	Node, Name banyan.Atom
	Ordered    bool
	From       string
	Rows       []ets.RowText
	More       bool
	Next       string // the key of the next page, of an ordered table
}

const (
	maxRows  = 100
	rowBytes = 500
)

func loadTable(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	v := tableRows{Node: banyan.Atom(q.Get("node")), Name: banyan.Atom(q.Get("name")), From: q.Get("from")}
	i, err := ets.Inspect(ctx, v.Node)
	if err != nil {
		return nil, err
	}
	defer i.Close(ctx)
	all, err := i.Tables(ctx)
	if err != nil {
		return nil, err
	}
	v.Ordered = slices.ContainsFunc(all, func(t ets.Stats) bool { return t.Name == v.Name && t.Kind == "ordered_set" })
	err = i.Rows(ctx, v.Name, ets.Window{From: v.From, Bytes: rowBytes}, func(r ets.RowText) bool {
		if len(v.Rows) >= maxRows {
			v.More = true
			if v.Ordered && len(r.Key) < rowBytes { // a longer one may be cut
				v.Next = r.Key
			}
			return false
		}
		v.Rows = append(v.Rows, r)
		return true
	})
	switch {
	case errors.Is(err, ets.ErrNoTable):
		err = trouble{What: "Table not found", Why: fmt.Sprintf("%s has no table %q: its owner may have exited.", v.Node, v.Name), Link: "tables", Text: "See all tables"}
	case errors.Is(err, ets.ErrAccess):
		err = trouble{What: "This table is private", Why: "Only its owner can read it. Inspect the owner's state instead.", Link: "tables", Text: "See all tables"}
	case errors.Is(err, ets.ErrBounds):
		err = trouble{What: "Invalid key for this table", Why: err.Error(), Link: "tables", Text: "See all tables"}
	}
	return v, err
}

// databaseRows is a page of a table of the database.
type databaseRows struct {
	Table, From, Next string
	Rows              []introspect.Row
}

// placeTables begins the names of the tables in which package place stores states, reminders and the outbox.
const placeTables = "banyan_place"

const placeRowsDenied = "These rows need the operator role"

func loadRows(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	v := databaseRows{Table: q.Get("table"), From: q.Get("from")}
	if o.opts.Storage == nil {
		return nil, trouble{What: "Rows are not available", Why: "To browse the rows of a database, " + setStorage}
	}
	if who.role < Operator && strings.HasPrefix(v.Table, placeTables) {
		return nil, trouble{What: placeRowsDenied, Link: "database", Text: "See all tables",
			Why: "The tables of package place hold the stored state of entities. " + o.roleRemedy()}
	}
	var err error
	v.Rows, v.Next, err = o.opts.Storage.Rows(ctx, o.nodeWith(databaseFeature), v.Table, v.From, maxRows)
	if err != nil {
		return nil, trouble{What: "Cannot show these rows", Why: reason(err), Link: "database", Text: "See all tables"}
	}
	for i, r := range v.Rows {
		v.Rows[i] = introspect.Row{Key: cut(r.Key), Value: cut(r.Value)}
	}
	return v, nil
}

// cut shortens a text that would fill the page.
func cut(s string) string {
	if r := []rune(s); len(r) > rowBytes {
		return string(r[:rowBytes]) + "..."
	}
	return s
}
