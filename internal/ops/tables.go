// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/etstext"
	"github.com/banyan-go/banyan/internal/friend"
)

// Table describes an ets table, which is local to one node.
type Table struct {
	Node banyan.Atom
	ets.Stats
}

// Tables is the result of [View.Tables].
type Tables struct {
	Rows    []Table
	LeftOut int
	Silent  []Failure
}

const maxTables = 500

// Tables returns the ets tables of a node, or of all nodes if node is "", largest first. To read their rows, use
// [View.TableRows] or
// [ReadTables].
func (v View) Tables(ctx context.Context, node banyan.Atom) (Tables, error) {
	return put[Tables](ctx, v, tablesQuery{node})
}

type tablesQuery struct{ Node banyan.Atom }

func (q tablesQuery) whom() banyan.Atom               { return q.Node }
func (q tablesQuery) at(node banyan.Atom) tablesQuery { return tablesQuery{node} }

// Call answers.
func (q tablesQuery) Call(s *inspector, self *banyan.Self) (Tables, error) {
	return answer(s, self, q, func(parts []part[Tables]) (all Tables) {
		for _, p := range parts {
			all.Rows = append(all.Rows, p.value.Rows...)
			all.LeftOut += p.value.LeftOut
		}
		all.Silent = failures(parts)
		return all.bounded()
	})
}

func (q tablesQuery) here(_ context.Context, s *inspector) (t Tables, err error) {
	if _, ok := s.node.Whereis("banyan_ets"); !ok {
		return t, nil // no table was ever made here
	}
	list, err := ets.Tables(s.node)
	for _, x := range list {
		x.Name = sendable(x.Name)
		t.Rows = append(t.Rows, Table{s.node.Name(), x})
	}
	return t.bounded(), err
}

func (t Tables) bounded() Tables {
	coldsort.Sort(t.Rows, func(a, b Table) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Node, b.Node))
	})
	if n := len(t.Rows); n > maxTables {
		t.LeftOut += n - maxTables
		t.Rows = t.Rows[:maxTables]
	}
	return t
}

// TableReader streams the ets tables of one node, one table at a time. It must be closed.
type TableReader interface {
	// Tables returns the statistics of all tables, in no particular order.
	Tables(context.Context) ([]ets.Stats, error)
	// Rows calls yield until it returns false. The error may be ets.ErrNoTable, ets.ErrAccess or ets.ErrBounds.
	Rows(ctx context.Context, table banyan.Atom, w etstext.Window, yield func(etstext.Row) bool) error
	Close(context.Context)
}

// ReadTables returns a TableReader for a node; "" is the local one.
func ReadTables(ctx context.Context, node banyan.Atom) (TableReader, error) {
	return friend.Of[ets.Reader[bool, bool]]().Inspect(ctx, node)
}
