// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"

	"github.com/banyan-go/banyan/db"
)

// An Item with IfExists is dropped if its entity has no record. But an entity may add such work without being stored,
// and then the missing record proves no deletion. So each such item gets an anchor, which is an empty row of the key:
//
//   - It commits with the item, and passes to the item's retry, its result and its dead letter.
//   - It is removed with the last of these, or by a deletion of the entity.
//   - While it exists, the item is handled although the entity has no record.
//
// Earlier releases ignore the rows, and leave those of the items that they finish.

// Anchor is the creation or the removal of the anchor of an item.
type Anchor struct {
	ID     string // Item.Anchor
	Delete bool
}

// AnchorLength is the length of an Item.Anchor.
const AnchorLength = 12

// anchorPage is the number of anchors that fit into a commit, whatever their key.
const anchorPage = 512

func anchorKey(key, id string) Key { return Key{Family: familyAnchor, Name: key, Sub: id} }

// AnchorSize bounds how much of a commit an anchor takes.
func (e *Entry) AnchorSize() int { return e.rowSize("", AnchorLength) }

// HasAnchor reports whether an anchor of the key has been committed, and not been removed.
func (s *Shard) HasAnchor(ctx context.Context, key, id string) (bool, error) {
	return s.Has(ctx, anchorKey(key, id))
}

// AnchorsOf returns the row of the anchor of an item, if it has one.
func (s *Shard) AnchorsOf(i Item) []Key {
	if i.Anchor == "" {
		return nil
	}
	return []Key{anchorKey(i.Owner(s.Address().Space), i.Anchor)}
}

// RemoveAnchors returns the removals of all anchors of the key, for a commit that has so much space for them. It
// commits those that do not fit.
func (e *Entry) RemoveAnchors(ctx context.Context, space int) (removals []Anchor, _ error) {
	fitting := space / e.AnchorSize()
	from := anchorKey(e.key, "")
	for limit := 4; ; limit = anchorPage { // most keys have none
		page, err := e.shard.scan(ctx, from, limit)
		if err != nil || len(page) == 0 {
			return removals, err
		}
		var excess []Row
		for _, row := range page {
			switch {
			case row.Key.Name != e.key:
			case len(removals) < fitting:
				removals = append(removals, Anchor{ID: row.Key.Sub, Delete: true})
			default:
				excess = append(excess, Row{Key: row.Key, Delete: true})
			}
		}
		if len(excess) > 0 {
			err = await(ctx, func(done func(error)) { e.shard.rows.Commit(excess, done) })
		}
		last := page[len(page)-1].Key
		if err != nil || last.Name != e.key {
			return removals, err
		}
		from = last.Next()
	}
}

// DropAnchorIn removes the anchor of a dead letter that is discarded.
func (d *DB) DropAnchorIn(tx *db.Tx, at Address, letter Item) error {
	if letter.Anchor == "" {
		return nil
	}
	key := letter.Owner(at.Space)
	shard, err := d.locate(tx, at, key)
	if err != nil {
		return err
	}
	writes := deletions([]Key{anchorKey(key, letter.Anchor)})
	if err := d.deleteInSuccessors(tx, shard, key, writes); err != nil {
		return err
	}
	return d.write(tx, shard, writes)
}
