// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"strings"
	"time"

	"github.com/banyan-go/banyan/db"
)

// A turn stores its trail (see package calltrail) as a receipt. That of a post or reminder is perpetual: it lasts until
// its work is gone, and is then deleted. So it needs no hint in the family ttl, which would outlast it.
//
// Stored data may have such hints. Each holder therefore sweeps them once.

// TrailPrefix begins the id of a receipt that has a trail. To commit such a receipt without an outcome deletes its row.
const TrailPrefix = "t"

const (
	// perpetualAfter is half the lifetime with which a perpetual trail is written.
	perpetualAfter = 50 * 365 * 24 * time.Hour
	// trailHintPages bounds one sweep of hints, for which the receipts of the node's other shards wait.
	trailHintPages = 64
)

func isTrail(id string) bool { return strings.HasPrefix(id, TrailPrefix) }

// firstPerpetual returns the key after the hints of all trails that expire.
func (d *DB) firstPerpetual() Key {
	return Key{Family: familyTTL, At: d.now() + perpetualAfter.Microseconds()}
}

func (d *DB) needsHint(r Receipt) bool { return !isTrail(r.ID) || r.Expires < d.firstPerpetual().At }

// MayHaveTrails is false if the shard is known to have none.
func (s *Shard) MayHaveTrails() bool {
	return !s.expiring.beganEmpty.Load() || s.expiring.wroteTrail.Load()
}

// sweepTrailHints deletes some of the hints that an earlier release has written for perpetual trails.
func (s *Shard) sweepTrailHints(ctx context.Context) error {
	next := &s.expiring.trailHints
	for pages := 0; pages < trailHintPages && next.Load() != nil; pages++ {
		page, err := s.scan(ctx, *next.Load(), sweepPage)
		if err != nil {
			return err
		}
		var gone []Key
		var rest *Key
		for _, hint := range page {
			rest = new(hint.Key.Next())
			if isTrail(hint.Key.Sub) { // others belong to a long KeepReceipts
				gone = append(gone, hint.Key)
			}
		}
		if len(gone) > 0 {
			if err := await(ctx, func(done func(error)) { s.rows.Commit(deletions(gone), done) }); err != nil {
				return err
			}
		}
		next.Store(rest)
	}
	return nil
}

// DropTrail is DropTrailIn with a transaction of its own.
func (d *DB) DropTrail(ctx context.Context, post Item, id string) error {
	return d.update(ctx, func(tx *db.Tx) error { return d.DropTrailIn(tx, post, id) })
}

// DropTrailIn deletes the trail that the receiver of a post has under an id. Any node may call it once the post is not
// going to be attempted again: the holder of the receiver then has no use for the row.
func (d *DB) DropTrailIn(tx *db.Tx, post Item, id string) error {
	shard, err := d.locate(tx, Address{post.ToSpace, post.ToSlot}, post.Key)
	if err != nil {
		return err
	}
	writes := deletions([]Key{receiptKey(post.Key, id)})
	_, exists, err := tablesOf(d).shards.Lookup(tx, shard.key(writes[0].Key))
	if err != nil || !exists {
		return err
	}
	if err := d.deleteInSuccessors(tx, shard, post.Key, writes); err != nil {
		return err
	}
	return d.write(tx, shard, writes)
}

// deleteInSuccessors applies deletions from the rows of a key to the copy that a Split is making, if there is one.
func (d *DB) deleteInSuccessors(tx *db.Tx, shard shardID, key string, writes []Row) error {
	fence, _, err := tablesOf(d).shards.Lookup(tx, shard.key(Key{Family: familyFence}))
	if err != nil || len(fence) != len(fenceValue(0, true)) {
		return err
	}
	if binary.BigEndian.Uint64(fence) != sealedToken {
		entry := Key{Family: familyJournal, At: d.now(), Name: rand.Text()}
		return tablesOf(d).shards.Put(tx, shard.key(entry), journalValue(writes))
	}
	// The journal may have been replayed for the last time.
	kind := strings.TrimPrefix(shard.space, entitySpace)
	row, err := tablesOf(d).kinds.Get(tx, kind)
	if err != nil {
		return err
	}
	for _, shards := range row.Raised {
		if shards <= shard.slot/Buckets {
			continue
		}
		if err := d.write(tx, raisedShard(kind, PartOf(key, shards)), writes); err != nil {
			return err
		}
	}
	return nil
}
