// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/placement"
	"github.com/banyan-go/banyan/internal/ops"
)

var _ ops.DatabaseBackend = (*rpcServer)(nil)

// expectedNodes is ops.DatabaseMembers.
func (m *member) expectedNodes() (names []banyan.Atom) {
	r := m.lastRoster.Load() // reading it again could wait for the disk
	if r == nil {
		return nil
	}
	for _, n := range r.rows {
		if n.state < placement.Leaving {
			names = append(names, n.name)
		}
	}
	return names
}

func (d *rpcServer) ListTables(self *banyan.Self) ([]ops.DatabaseTable, error) {
	return answerLater(d, self, func(ctx context.Context) (list []ops.DatabaseTable, _ error) {
		tables, err := d.m.db.Tables(ctx)
		if err != nil {
			return nil, err
		}
		var indexed map[string]definition
		err = d.m.db.view(ctx, func(tx *Tx) (err error) {
			indexed, err = tx.definitionsWhere(func(def definition) bool { return len(def.Indexes) > 0 })
			return err
		})
		for _, t := range tables {
			table := ops.DatabaseTable{
				Name: t.Name, Key: t.Key, Value: t.Value,
				Storage: t.Storage.String(), Copies: t.Copies, Present: t.Present, Lost: t.Lost,
			}
			for _, x := range indexed[t.Name].Indexes {
				table.Indexes = append(table.Indexes, ops.TableIndex{Name: x.Name, Type: x.Type, Unique: x.Unique, Ready: x.Complete != 0})
			}
			list = append(list, table)
		}
		return list, err
	})
}

// searchTime ends a search, so that the rows found so far reach a page in time.
const searchTime = 1500 * time.Millisecond

func (d *rpcServer) BrowseRows(self *banyan.Self, q ops.RowQuery) (ops.RowPage, error) {
	return answerLater(d, self, func(ctx context.Context) (page ops.RowPage, _ error) {
		err := d.m.db.view(ctx, func(tx *Tx) error {
			t, err := openAsText(tx, q.Table)
			if err == nil {
				page, err = t.browse(q, time.Now().Add(searchTime))
			}
			return err
		})
		if errors.Is(err, ErrKeyText) {
			return ops.RowPage{InvalidKey: err.Error()}, nil
		}
		return page, err
	})
}

// browse reads a page. Its cursors are encoded keys.
func (t textTable) browse(q ops.RowQuery, until time.Time) (page ops.RowPage, err error) {
	start := q.Cursor
	if len(start) == 0 && q.From != "" {
		start, err = t.encodeKey(q.From)
		if err != nil {
			return page, err
		}
	}
	from, before := start, []byte(nil)
	if q.Backward {
		from, before = nil, start
	}
	rows := q.Collector()
	var stop []byte // the first key that was not searched
	err = t.scan(from, before, q.Backward, func(key []byte, r RowText) bool {
		if rows.Full() || rows.Searched > 0 && time.Now().After(until) {
			stop = bytes.Clone(key)
			return false
		}
		rows.Add(ops.Row{Key: r.Key, Value: r.Value})
		return true
	})
	page = ops.RowPage{Rows: rows.Rows, Previous: start, Next: stop, EndsEarly: stop != nil && !rows.Full()}
	if q.Backward {
		slices.Reverse(page.Rows)
		page.Previous, page.Next = nil, start
		if stop != nil {
			page.Previous = append(stop, 0) // the key after it
		}
	}
	return page, err
}
