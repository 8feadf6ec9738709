// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"github.com/banyan-go/banyan/db"
)

// migrationBatch is the number of rows that one transaction moves.
const migrationBatch = 128

// Migrate waits for the upgrade of the database, moves the kind's rows to the table of shards, and returns. It also
// returns when ctx is done; the next call, on any node, continues the work.
func (s *Space) Migrate(ctx context.Context, log *slog.Logger) {
	if s.Indexed() {
		return
	}
	select {
	case <-s.Upgraded():
	case <-ctx.Done():
		return
	}
	moved, after := 0, ""
	for !s.Indexed() {
		err := s.checkFences(ctx)
		for err == nil {
			var names []string
			if names, err = s.legacyNames(ctx, after, migrationBatch); len(names) == 0 {
				break
			}
			if err = s.adopt(ctx, names); err == nil {
				moved, after = moved+len(names), names[len(names)-1]
			}
		}
		if err == nil { // from now on holders read their replicas without looking for prepared transactions
			err = hooks.ResolvePrepared(ctx, s.d.db)
		}
		if err == nil {
			err = s.d.db.Update(ctx, func(tx *db.Tx) error { return s.d.kinds.Put(tx, s.name, kindRow{s.shards, true}) })
		}
		if err == nil {
			log.Info("entity migration finished", "kind", s.name, "rows", moved)
			s.migrated.fire()
			return
		}
		if ctx.Err() == nil && !errors.Is(err, errUnfenced) {
			log.Warn("entity migration failed, retrying", "kind", s.name, "rows", moved, "error", err)
		}
		if !sleep(ctx, pollInterval) {
			return
		}
	}
}

var errUnfenced = errors.New("a shard still uses the old table")

func (s *Space) checkFences(ctx context.Context) error {
	for shard := range s.shards {
		_, ok, err := s.d.shards.Dirty(ctx, s.shardID(shard).key(Key{Family: familyFence}))
		if err != nil {
			return err
		}
		if !ok {
			return errUnfenced
		}
	}
	return nil
}

// legacyNames returns the first names of the kind in the old table that follow the given one.
func (s *Space) legacyNames(ctx context.Context, after string, limit int) (names []string, err error) {
	from := max(s.name+":", after+"\x00")
	err = s.d.db.View(ctx, func(tx *db.Tx) error {
		names = nil
		for row, err := range s.d.legacy.All(tx, db.Within(from, s.name+";")) {
			if err != nil {
				return err
			}
			if names = append(names, row.Key); len(names) == limit {
				break
			}
		}
		return nil
	})
	return names, err
}

// owner is a process that a row of the old table belongs to.
type owner struct {
	shard shardID
	kind  string // "" for a single process
	key   string
}

// owners returns all processes whose name in the old table is name. Key "draft:7" of kind "order" and key "7" of kind
// "order:draft" shared a row there; each gets a copy.
func (d *DB) owners(name string, kinds map[string]int) (list []owner) {
	if d.processes[name] {
		list = append(list, owner{shard: processShard(name)})
	}
	for kind, shards := range kinds {
		if key, ok := strings.CutPrefix(name, kind+":"); ok {
			list = append(list, owner{entityShard(kind, ShardOf(key, shards), shards), kind, key})
		}
	}
	return list
}

// adopt moves rows of the old table, if they exist.
func (s *Space) adopt(ctx context.Context, names []string) error {
	d, kinds := s.d, map[string]int{}
	if d.kinds != nil {
		err := d.db.View(ctx, func(tx *db.Tx) error {
			for row, err := range d.kinds.All(tx, db.Range[string]{}) {
				if err != nil {
					return err
				}
				kinds[row.Key] = row.Value.Shards
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	err := d.db.Update(ctx, func(tx *db.Tx) error {
		for _, name := range names {
			if err := s.adoptRow(tx, name, d.owners(name, kinds)); err != nil {
				return err
			}
		}
		return nil
	})
	if half := len(names) / 2; errors.Is(err, db.ErrTooLarge) && half > 0 {
		return errors.Join(s.adopt(ctx, names[:half]), s.adopt(ctx, names[half:]))
	}
	return err
}

func (s *Space) adoptRow(tx *db.Tx, name string, owners []owner) error {
	d := s.d
	old, ok, err := d.legacy.Lookup(tx, name)
	if err != nil || !ok {
		return err
	}
	r := old.record()
	r.Changed = now()
	for _, o := range owners {
		_, moved, err := d.shards.Lookup(tx, o.shard.key(stateKey(o.key)))
		if err == nil && r.Exists && !moved {
			var writes []Row
			if writes, err = r.writes(o.key, r.wakeTime(s.expire, 0), nil); err == nil {
				err = d.write(tx, o.shard, writes)
			}
		}
		if err == nil && o.kind != "" {
			err = d.deleteHints(tx, o)
		}
		if err != nil {
			return err
		}
	}
	return d.legacy.Delete(tx, name)
}

func (d *DB) deleteHints(tx *db.Tx, o owner) error {
	for _, prefix := range hintPrefixes(o.kind) {
		_, ok, err := d.hints.Lookup(tx, hintKey(prefix, o.key))
		if err == nil && ok {
			err = d.hints.Delete(tx, hintKey(prefix, o.key))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
