// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/etstext"
)

// RowQuery selects a page of a table of the database, or of an ets table.
type RowQuery struct {
	Table  string
	From   string // the first key, as JSON; only for an ordered table
	Search string // a part of the key or the value, in any case
	// Cursor is the Next of a page or, with Backward, its Previous. It is empty for the first page.
	Cursor   []byte
	Backward bool
}

// RowPage is a page of a table. Pages are not a snapshot.
type RowPage struct {
	Rows           []Row
	Previous, Next []byte `shown:"-"` // empty if there is no such page
	// EndsEarly is set if the search has stopped at its limit, before the page was full.
	EndsEarly      bool
	PartlySearched int    // rows that did not match, and of which the search saw only the beginning
	Ordered        bool   // set only for an ets table
	InvalidKey     string // why RowQuery.From is no key of the table
}

// Row has a key and a value as JSON.
type Row = etstext.Row

// The bounds of a RowPage.
const (
	RowsPerPage  = 100
	maxRowBytes  = 16 << 10 // of a key, and of a value
	maxPageBytes = 512 << 10
)

// RowCollector fills a page with the rows that match a query.
type RowCollector struct {
	Rows     []Row
	Searched int

	partlySearched  int
	search, escaped string // folded; the second as it stands in a JSON string
	bytes           int
}

// Collector returns an empty RowCollector.
func (q RowQuery) Collector() *RowCollector {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	return &RowCollector{search: fold(q.Search), escaped: escape.Replace(fold(q.Search))}
}

// fold makes texts equal that differ only in case. ToLower alone keeps the two forms of sigma apart.
func fold(text string) string { return strings.ToLower(strings.ToUpper(text)) }

// Full reports whether the page is complete.
func (c *RowCollector) Full() bool { return len(c.Rows) >= RowsPerPage || c.bytes >= maxPageBytes }

// Add adds a row if it matches. The search sees the text that the page shows.
func (c *RowCollector) Add(r Row) {
	c.Searched++
	r.Key, r.Value = PlainJSON(r.Key), PlainJSON(r.Value)
	if c.search != "" && !c.finds(r.Key) && !c.finds(r.Value) {
		if r.Cut {
			c.partlySearched++
		}
		return
	}
	r.Cut = r.Cut || len(r.Key) > maxRowBytes || len(r.Value) > maxRowBytes
	r.Key, r.Value = strings.Clone(clip.Prefix(r.Key, maxRowBytes)), strings.Clone(clip.Prefix(r.Value, maxRowBytes))
	c.Rows = append(c.Rows, r)
	c.bytes += len(r.Key) + len(r.Value)
}

func (c *RowCollector) finds(text string) bool {
	text = fold(text)
	return strings.Contains(text, c.search) || strings.Contains(text, c.escaped)
}

// TableRows returns a page of an ets table on a node; "" is the queried one. The errors are those of TableReader.
func (v View) TableRows(ctx context.Context, node banyan.Atom, q RowQuery) (RowPage, error) {
	return put[RowPage](ctx, v, tableRowsQuery{node, q})
}

type tableRowsQuery struct {
	Node banyan.Atom
	Rows RowQuery
}

// The bounds of one search of an ets table.
const (
	maxSearchedRows = 200_000
	tableSearchTime = 1500 * time.Millisecond
)

func (q tableRowsQuery) lasts() time.Duration               { return tableSearchTime }
func (q tableRowsQuery) whom() banyan.Atom                  { return q.Node }
func (q tableRowsQuery) at(node banyan.Atom) tableRowsQuery { return tableRowsQuery{node, q.Rows} }

func (q tableRowsQuery) Audit() audit.Action {
	return audit.Action{Name: "table scan", Object: q.Rows.Table, Polled: true}
}

func (q tableRowsQuery) Call(s *inspector, self *banyan.Self) (RowPage, error) {
	return answer(s, self, q.at(cmp.Or(q.Node, s.node.Name())), nil)
}

// here uses positions as cursors, because an unordered table cannot seek a key. The cursor of the next page of an
// ordered table has a key as well, so that deletions before it skip nothing.
func (q tableRowsQuery) here(ctx context.Context, _ *inspector) (page RowPage, _ error) {
	tables, err := ReadTables(ctx, "")
	if err != nil {
		return page, err
	}
	defer tables.Close(ctx)
	all, err := tables.Tables(ctx)
	if err != nil {
		return page, err
	}
	isOrdered := slices.ContainsFunc(all, func(t ets.Stats) bool {
		return string(t.Name) == q.Rows.Table && t.Kind == "ordered_set"
	})
	stored, size := binary.Uvarint(q.Rows.Cursor) // 0 for the first page
	position, key := int(min(stored, math.MaxInt32)), string(q.Rows.Cursor[max(size, 0):])
	switch {
	case q.Rows.Backward:
		page, err = q.readBackward(ctx, tables, position)
	case isOrdered && key != "":
		page, err = q.readForward(ctx, tables, position, etstext.Window{From: key})
		if !errors.Is(err, ets.ErrBounds) { // otherwise the text of the key cannot be read back
			break
		}
		fallthrough
	default:
		page, err = q.readForward(ctx, tables, position, q.windowAt(position))
	}
	if errors.Is(err, ets.ErrBounds) {
		page, err = RowPage{InvalidKey: err.Error()}, nil
	}
	page.Ordered = isOrdered
	return page, err
}

func (q tableRowsQuery) windowAt(position int) etstext.Window {
	return etstext.Window{From: q.Rows.From, Skip: position}
}

// maxSearchedBytes is the most that package ets gives of a key or a value.
const maxSearchedBytes = 64 << 10

func (q tableRowsQuery) scan(ctx context.Context, tables TableReader, w etstext.Window, yield func(Row) bool) error {
	w.Bytes = maxSearchedBytes
	return tables.Rows(ctx, banyan.Atom(q.Rows.Table), w, yield)
}

// readForward reads the window w, which begins at the position start.
func (q tableRowsQuery) readForward(ctx context.Context, tables TableReader, start int, w etstext.Window) (RowPage, error) {
	var page RowPage
	rows, until := q.Rows.Collector(), time.Now().Add(tableSearchTime)
	err := q.scan(ctx, tables, w, func(r Row) bool {
		isLate := rows.Searched > 0 && time.Now().After(until)
		if rows.Full() || rows.Searched >= maxSearchedRows || isLate {
			page.Next, page.EndsEarly = cursorAt(start+rows.Searched), !rows.Full()
			if isExactKey(r.Key) {
				page.Next = append(page.Next, r.Key...)
			}
			return false
		}
		rows.Add(r)
		return true
	})
	page.Rows, page.Previous, page.PartlySearched = rows.Rows, cursorAt(start), rows.partlySearched
	return page, err
}

// isExactKey reports whether the JSON of a key is short, and has lost neither a field nor a byte.
func isExactKey(key string) bool {
	return len(key) <= 512 && !strings.ContainsAny(key, "{\ufffd") && !strings.Contains(key, `\ufffd`)
}

// readBackward reads the rows before end in blocks, the last one first, since a table is only read forward.
func (q tableRowsQuery) readBackward(ctx context.Context, tables TableReader, end int) (page RowPage, _ error) {
	rows, until := q.Rows.Collector(), time.Now().Add(tableSearchTime)
	for size := RowsPerPage; rows.Searched < end && !rows.Full(); size = min(4*size, 2000) {
		if rows.Searched >= maxSearchedRows || rows.Searched > 0 && time.Now().After(until) {
			page.EndsEarly = true
			break
		}
		stop := end - rows.Searched
		start := max(stop-size, 0)
		var block []Row
		err := q.scan(ctx, tables, q.windowAt(start), func(r Row) bool {
			block = append(block, r)
			return start+len(block) < stop
		})
		if err != nil {
			return page, err
		}
		rows.Searched += stop - start - len(block) // the table has shrunk
		for i := len(block) - 1; i >= 0 && !rows.Full(); i-- {
			rows.Add(block[i])
		}
	}
	slices.Reverse(rows.Rows)
	page.PartlySearched = rows.partlySearched
	page.Rows, page.Previous, page.Next = rows.Rows, cursorAt(end-rows.Searched), cursorAt(end)
	return page, nil
}

func cursorAt(position int) []byte {
	if position == 0 {
		return nil
	}
	return binary.AppendUvarint(nil, uint64(position))
}
