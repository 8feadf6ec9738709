// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"slices"

	"github.com/banyan-go/banyan/db"
)

// These reads tell whether a Name is in use. They hold no shard.

// HasKeys reports whether a kind has a stored entity with a key in [from, to).
func (d *DB) HasKeys(ctx context.Context, kind, from, to string) (bool, error) {
	return d.hasRows(ctx, kind, func(id shardID) db.Range[rowKey] {
		return db.Within(id.key(stateKey(from)), id.key(stateKey(to)))
	})
}

// HasLogEntries reports whether an entity of a kind has an entry in a log.
func (d *DB) HasLogEntries(ctx context.Context, kind, log string) (bool, error) {
	return d.hasRows(ctx, kind, func(id shardID) db.Range[rowKey] { return id.from(Key{Family: familyFeed + log}) })
}

// HasBookmark reports whether a consumer has a position in a shard of a kind.
func (d *DB) HasBookmark(ctx context.Context, kind string, c Consumer) (bool, error) {
	return d.hasRows(ctx, kind, func(id shardID) db.Range[rowKey] {
		return db.Within(id.key(c.row()), id.key(c.row().Next()))
	})
}

func (d *DB) hasRows(ctx context.Context, kind string, within func(shardID) db.Range[rowKey]) (bool, error) {
	reads := func(want *wanted, id shardID) { want.rows(within(id)) }
	return d.inAnyShard(ctx, kind, reads, func(tx *db.Tx, id shardID) (bool, error) {
		for _, err := range tablesOf(d).shards.All(tx, within(id)) {
			return err == nil, err
		}
		return false, nil
	})
}

func (d *DB) inAnyShard(ctx context.Context, kind string, reads func(*wanted, shardID),
	has func(*db.Tx, shardID) (bool, error)) (bool, error) {
	var row kindRow
	err := d.view(ctx, func(tx *db.Tx) (err error) {
		row, err = tablesOf(d).kinds.Get(tx, kind)
		return err
	})
	if err != nil || !row.InDB {
		return false, err
	}
	s := &Space{d: d, name: kind, shards: row.Shards}
	found, err := readShards(ctx, s, reads, func(tx *db.Tx, p Part) (bool, error) { return has(tx, s.partID(p)) })
	return slices.Contains(found, true), err
}

// jobSample is how many items HasJobs reads of each family of a shard.
const jobSample = 1000

var jobFamilies = []string{familyOutbox, familyBacklog}

// HasJobs reports whether one of Owners has a pending job of a type among the first items of its shards.
func (d *DB) HasJobs(ctx context.Context, job string) (found bool, _ error) {
	reads := func(want *wanted, id shardID) {
		for _, family := range jobFamilies {
			want.rows(id.from(Key{Family: family}))
		}
	}
	has := func(tx *db.Tx, id shardID) (bool, error) { return d.shardHasJobs(tx, id, job) }
	owners, err := d.Owners(ctx)
	for i := 0; i < len(owners) && !found && err == nil; i++ {
		name, entities := SplitOwner(owners[i])
		if entities {
			found, err = d.inAnyShard(ctx, name, reads, has)
			continue
		}
		err = d.view(ctx, func(tx *db.Tx) (err error) {
			found, err = has(tx, processShard(name))
			return err
		})
	}
	return found, err
}

func (d *DB) shardHasJobs(tx *db.Tx, id shardID, job string) (bool, error) {
	for _, family := range jobFamilies {
		read := 0
		for row, err := range tablesOf(d).shards.All(tx, id.from(Key{Family: family})) {
			if err != nil {
				return false, err
			}
			q, err := decodeItem(Row{Key: Key{Name: row.Key.Name}, Value: row.Value})
			if err == nil && q.Item.To == "" && q.Item.Name == job { // the holder reports a damaged item
				return true, nil
			}
			read++
			if read == jobSample {
				break
			}
		}
	}
	return false, nil
}
