// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
)

func init() { banyan.RegisterType[treeRow]("#{}") }

// treeKey names a child of a tree; with "" the tree itself.
type treeKey struct{ Tree, Child string }

// treeRow is what is stored of a child: the only place where it may run, and by which token. It may get fields.
type treeRow struct {
	Node  banyan.Atom // "": none yet
	Agent uint64      // the token of its agent
	Token uint64      // the child's own, which only rises; of the tree: its planner's
	Round uint64      // of the tree, in which it got this place
	Again bool        // it is to be stopped, and started anew
	Rest  int         // why it is not to run; 0: it is
	To    banyan.Atom // the node that somebody has asked for
	From  banyan.Atom // the node that had it before, if that has stopped it in order
	// Before are other nodes that had it, with spaces between them, the last one at the end: none that came after them
	// has started it, so what was left for it may be there still.
	Before string
	// Into is the number of shards for which a shard is split; of the tree, the last one that was asked for.
	Into int `etf:",omitempty"`
}

// Why a child, or the tree, is not to run.
const (
	restNone      = iota
	restEnded     // by itself, and needs no restart
	restStopped   // somebody has stopped it
	restFailed    // of the tree: more restarts than allowed; it goes on after a pause
	restSplitting // of a shard: it stops, and its rows go to its successors
	restSplit     // of a shard: its successors have replaced it
)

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
func (s *treeStore) claim(ctx context.Context) (head treeRow, rows map[string]treeRow, err error) {
	err = s.db.Update(ctx, func(tx *db.Tx) error {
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
	err = s.db.View(ctx, func(tx *db.Tx) error {
		rows = map[string]treeRow{}
		for r, err := range s.table.All(tx, db.Within(treeKey{s.tree, ""}, treeKey{s.tree + "\x00", ""})) {
			if err != nil {
				return err
			}
			if r.Key.Child != "" {
				rows[r.Key.Child] = r.Value
			}
		}
		return nil
	})
	return head, rows, err
}

// write stores rows. It is ErrStale, and changes nothing, if another node plans the tree by now.
func (s *treeStore) write(ctx context.Context, changes []change) error {
	return s.db.Update(ctx, func(tx *db.Tx) error {
		now, err := s.table.Get(tx, treeKey{s.tree, ""})
		if err == nil && now.Token != s.token {
			err = ErrStale
		}
		for _, c := range changes {
			if err == nil {
				err = s.table.Put(tx, treeKey{s.tree, c.id()}, c.row)
			}
		}
		return err
	})
}
