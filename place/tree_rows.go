// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place/internal/planner"
)

func init() { banyan.RegisterType[treeRow]("#{}") }

// treeKey names a child of a tree; with "" the tree itself.
type treeKey struct{ Tree, Child string }

// treeRow must keep its name and package, which are stored in the definition of the table.
type treeRow planner.TreeRow

// treeStore keeps the rows of one tree for whoever plans it. A write is one transaction on one group.
type treeStore struct {
	db    *db.DB
	table *db.Table[treeKey, treeRow]
	tree  string
	token uint64
}

func treeTable(ctx context.Context, d *db.DB) (*db.Table[treeKey, treeRow], error) {
	return db.NewTable[treeKey, treeRow](ctx, d, "banyan_place_trees")
}

// claim shuts out whoever planned before, and reads all rows.
func (s *treeStore) claim(ctx context.Context) (head treeRow, rows map[string]planner.TreeRow, err error) {
	err = friend.Of[db.DB]().Update(ctx, s.db, func(tx *db.Tx) error {
		head, err = s.table.Get(tx, treeKey{s.tree, ""})
		if err == nil && head.Token > s.token {
			err = ErrStale
		}
		if err != nil {
			return err
		}
		head.Token = s.token
		return s.table.Put(tx, treeKey{s.tree, ""}, head)
	})
	if err != nil {
		return head, nil, err
	}
	err = dbHooks.View(ctx, s.db, func(tx *db.Tx) error {
		rows = map[string]planner.TreeRow{}
		for r, err := range s.table.All(tx, db.Within(treeKey{s.tree, ""}, treeKey{s.tree + "\x00", ""})) {
			if err != nil {
				return err
			}
			if r.Key.Child != "" {
				rows[r.Key.Child] = planner.TreeRow(r.Value)
			}
		}
		return nil
	})
	return head, rows, err
}

// write stores rows. It is ErrStale, and changes nothing, if another node plans the tree by now.
func (s *treeStore) write(ctx context.Context, changes []planner.Change) error {
	return friend.Of[db.DB]().Update(ctx, s.db, func(tx *db.Tx) error {
		now, err := s.table.Get(tx, treeKey{s.tree, ""})
		if err == nil && now.Token != s.token {
			err = ErrStale
		}
		for _, c := range changes {
			if err == nil {
				err = s.table.Put(tx, treeKey{s.tree, c.ID()}, treeRow(c.Row))
			}
		}
		return err
	})
}
