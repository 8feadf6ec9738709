// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/db"
)

// These reads find the names under which something is stored. They hold no shard, and return sorted lists.

// maxSeeks bounds the names that one read finds in a shard, and the items that it reads of a queue.
const maxSeeks = 1000

// KeyPrefixes returns what precedes the first slash in the keys of a kind.
func (d *DB) KeyPrefixes(ctx context.Context, kind string) ([]string, error) {
	return d.seekNames(ctx, kind, stateKey(""), Key{Family: familyState + "\x00"}, func(k Key) (string, Key) {
		prefix, _, found := strings.Cut(k.Name, "/")
		if !found {
			return "", k.NextName()
		}
		return prefix, stateKey(prefix + afterSlash)
	})
}

// afterSlash is the lowest string after those that begin with a slash.
const afterSlash = "0"

// KeysIn returns the keys of a kind that begin with a prefix and a slash.
func (d *DB) KeysIn(ctx context.Context, kind, prefix string) ([]string, error) {
	return d.seekNames(ctx, kind, stateKey(prefix+"/"), stateKey(prefix+afterSlash), func(k Key) (string, Key) {
		return k.Name, k.NextName()
	})
}

// LogsOf returns the logs in which an entity of a kind has an entry.
func (d *DB) LogsOf(ctx context.Context, kind string) ([]string, error) {
	end := Key{Family: strings.TrimSuffix(familyFeed, "/") + afterSlash}
	return d.seekNames(ctx, kind, Key{Family: familyFeed}, end, func(k Key) (string, Key) {
		return strings.TrimPrefix(k.Family, familyFeed), Key{Family: k.Family + "\x00", At: math.MinInt64}
	})
}

// ConsumersOf returns the consumers that have a position in a shard of a kind.
func (d *DB) ConsumersOf(ctx context.Context, kind string) (list []Consumer, _ error) {
	first, end := Key{Family: familyConsumer}, Key{Family: familyConsumer + "\x00"}
	names, err := d.seekNames(ctx, kind, first, end, func(k Key) (string, Key) { return k.Name + laneMark + k.Sub, k.Next() })
	for _, name := range names {
		log, consumer, _ := strings.Cut(name, laneMark)
		list = append(list, Consumer{log, consumer})
	}
	return list, err
}

// seekNames reads one row of each name in [first, end) of each shard. nameOf returns the name of a row, or "" if it has
// none, and the lowest key that may have another.
func (d *DB) seekNames(ctx context.Context, kind string, first, end Key, nameOf func(Key) (string, Key)) ([]string, error) {
	reads := func(want *wanted, id shardID) { want.rows(db.Within(id.key(first), id.key(end))) }
	return d.namesInShards(ctx, kind, reads, func(tx *db.Tx, id shardID) (names []string, _ error) {
		from := first
		for range maxSeeks {
			rows, err := d.readRows(tx, db.Within(id.key(from), id.key(end)), pageLimit{1, ScanBytes})
			if err != nil || len(rows) == 0 {
				return names, err
			}
			name, next := nameOf(rows[0].Key)
			if name != "" {
				names = append(names, name)
			}
			from = next
		}
		return names, nil
	})
}

func (d *DB) namesInShards(ctx context.Context, kind string, reads func(*wanted, shardID),
	names func(*db.Tx, shardID) ([]string, error)) ([]string, error) {
	row, err := d.kindRow(ctx, kind)
	if err != nil || !row.InDB {
		return nil, err
	}
	s := &Space{d: d, name: kind, shards: row.Shards}
	found, err := readShards(ctx, s, reads, func(tx *db.Tx, p Part) ([]string, error) { return names(tx, s.partID(p)) })
	return sortedSet(slices.Concat(found...)), err
}

func sortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

var jobFamilies = []string{familyOutbox, familyBacklog}

// JobTypes returns the types of the jobs that count, among the first items of the shards of all Owners.
func (d *DB) JobTypes(ctx context.Context, counts func(Item) bool) (all []string, _ error) {
	reads := func(want *wanted, id shardID) {
		for _, family := range jobFamilies {
			want.rows(id.from(Key{Family: family}))
		}
	}
	types := func(tx *db.Tx, id shardID) ([]string, error) { return d.jobTypesOf(tx, id, counts) }
	owners, err := d.Owners(ctx)
	for i := 0; i < len(owners) && err == nil; i++ {
		var found []string
		if name, entities := SplitOwner(owners[i]); entities {
			found, err = d.namesInShards(ctx, name, reads, types)
		} else {
			err = d.view(ctx, func(tx *db.Tx) (err error) {
				found, err = types(tx, processShard(name))
				return err
			})
		}
		all = append(all, found...)
	}
	return sortedSet(all), err
}

func (d *DB) jobTypesOf(tx *db.Tx, id shardID, counts func(Item) bool) (names []string, _ error) {
	for _, family := range jobFamilies {
		read := 0
		for row, err := range tablesOf(d).shards.All(tx, id.from(Key{Family: family})) {
			if err != nil {
				return nil, err
			}
			q, err := decodeItem(Row{Key: Key{Name: row.Key.Name}, Value: row.Value})
			// The holder reports a damaged item.
			if err == nil && counts(q.Item) && !slices.Contains(names, q.Item.Name) {
				names = append(names, q.Item.Name)
			}
			read++
			if read == maxSeeks {
				break
			}
		}
	}
	return names, nil
}
