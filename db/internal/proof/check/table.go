// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"fmt"
	"slices"
)

// TableKeys bounds the keys of a table whose history is checked. They begin at 0.
const TableKeys = 32

// Row is a row of such a table. Each write has its own Version, and 0 says that there is no row.
type Row struct{ Key, Version, Owner, Amount, Code int }

// Order is the order of the keys, or that of an index.
type Order byte

// The orders.
const (
	ByKey    Order = iota
	ByOwner        // plain
	ByAmount       // composite and partial: the owner and the amount, unless that is 0
	ByCode         // unique and partial: the code, unless that is 0
)

// Value is a position in an order. Only ByAmount has a second column.
type Value struct{ First, Second int }

func (v Value) compare(w Value) int {
	return cmp.Or(cmp.Compare(v.First, w.First), cmp.Compare(v.Second, w.Second))
}

// Of returns the position of a row, and whether the order lists it.
func (o Order) Of(r Row) (v Value, listed bool) {
	switch o {
	case ByOwner:
		return Value{First: r.Owner}, true
	case ByAmount:
		return Value{r.Owner, r.Amount}, r.Amount != 0
	case ByCode:
		return Value{First: r.Code}, r.Code != 0
	}
	return Value{First: r.Key}, true
}

// String implements fmt.Stringer.
func (o Order) String() string { return [...]string{"key", "owner", "amount", "code"}[o] }

// Query selects the rows from a position up to, but not including, another.
type Query struct {
	Order    Order
	From, To Value
	Backward bool
	Limit    int // 0: none
}

// Equal returns the query for one position.
func Equal(o Order, v Value) Query { return Query{Order: o, From: v, To: Value{v.First, v.Second + 1}} }

// Scan returns the query for all rows.
func Scan() Query { return Query{To: Value{First: TableKeys}} }

// Step is a [Read], a [Count] or a [Write], with its result.
type Step interface {
	// replay applies the step to a table. If the result does not fit, it returns the one that would.
	replay(*table) (want Step)
}

// Read is a query that has returned rows.
type Read struct {
	Query Query
	Rows  []Row
}

// Count is a query that has returned a number.
type Count struct {
	Query Query
	N     int
}

// Write puts or deletes a row.
type Write struct {
	Row     Row
	Unique  bool // the writer declares the unique index, so it must not take the code of another row
	Refused bool // for that reason
}

// table has nil for a row that does not exist. The pointers are those into the writes, so tables can be compared.
type table [TableKeys]*Row

func (t *table) query(q Query) (rows []Row) {
	for _, r := range t {
		if r == nil {
			continue
		}
		if v, listed := q.Order.Of(*r); listed && v.compare(q.From) >= 0 && v.compare(q.To) < 0 {
			rows = append(rows, *r)
		}
	}
	slices.SortStableFunc(rows, func(a, b Row) int {
		v, _ := q.Order.Of(a)
		w, _ := q.Order.Of(b)
		return v.compare(w)
	})
	if q.Backward {
		slices.Reverse(rows)
	}
	if q.Limit > 0 {
		rows = rows[:min(q.Limit, len(rows))]
	}
	return rows
}

func (r *Read) replay(t *table) Step {
	if rows := t.query(r.Query); !slices.Equal(rows, r.Rows) {
		return &Read{r.Query, rows}
	}
	return nil
}

func (c *Count) replay(t *table) Step {
	if n := len(t.query(c.Query)); n != c.N {
		return &Count{c.Query, n}
	}
	return nil
}

func (w *Write) replay(t *table) Step {
	hasCode := func(r *Row) bool { return r != nil && r.Code == w.Row.Code }
	takes := w.Unique && w.Row.Code != 0 && !hasCode(t[w.Row.Key])
	switch refused := takes && slices.ContainsFunc(t[:], hasCode); {
	case refused != w.Refused:
		return &Write{w.Row, w.Unique, refused}
	case refused:
	case w.Row.Version == 0:
		t[w.Row.Key] = nil
	default:
		t[w.Row.Key] = &w.Row
	}
	return nil
}

// String implements fmt.Stringer.
func (r *Read) String() string { return fmt.Sprintf("read %v = %v", r.Query, r.Rows) }

// String implements fmt.Stringer.
func (c *Count) String() string { return fmt.Sprintf("count %v = %d", c.Query, c.N) }

// String implements fmt.Stringer.
func (w *Write) String() string {
	return fmt.Sprintf("write %v unique=%t refused=%t", w.Row, w.Unique, w.Refused)
}
