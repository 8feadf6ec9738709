// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// Shard is a part of a Space in the hands of the holder of one token.
type Shard struct {
	space *Space
	part  Part
	token uint64

	// OnRelease is called after a commit that may have stored a Release. It must not block. Set it first.
	OnRelease func()

	rows Rows // nil for a Simple store

	mu sync.Mutex
	// busy has the keys on which a Simple store is working, perhaps beyond its timeout. The channel closes afterwards.
	busy  map[string]chan struct{}
	slots chan struct{} // limits concurrent saves to a Simple store

	expiring expiring
	inbox    inbox
	sweeps   atomic.Int64 // calls of Sweep that have not been served; a goroutine sweeps while there are any
}

// Shard returns a shard without any I/O. It is acquired by its first operation. A single process has shard 0.
func (s *Space) Shard(number int, token uint64) *Shard {
	return s.ShardFor(Part{number, s.shards}, token)
}

// ShardFor is Shard for a part that a split may have created.
func (s *Space) ShardFor(part Part, token uint64) *Shard {
	shard := &Shard{space: s, part: part, token: token, OnRelease: func() {}, slots: make(chan struct{}, simpleSaves)}
	if s.InDB() {
		rows := s.d.rows(shard.id(), token, s.shards > 0)
		rows.indexes = s.indexes
		shard.rows = rows
	}
	return shard
}

func (s *Shard) id() shardID { return s.space.partID(s.part) }

// Group returns the Raft group of the shard's rows.
func (s *Shard) Group() uint64 { return s.space.Group(s.part) }

// Rows returns the shard's rows. It fails for a Simple store.
func (s *Shard) Rows() (Rows, error) {
	if s.rows == nil {
		return nil, errors.New("the shard is not stored in the database")
	}
	return s.rows, nil
}

// scan is Rows.Scan. A shard in a Simple store has no rows.
func (s *Shard) scan(ctx context.Context, from Key, limit int) ([]Row, error) {
	if s.rows == nil {
		return nil, nil
	}
	return s.rows.Scan(ctx, from, limit)
}

// Wake says that the entity of a key must be woken at a time.
type Wake struct {
	At  int64
	Key string
}

// FirstWake is before all others.
var FirstWake = Wake{At: math.MinInt64}

// Next returns the lowest Wake after w.
func (w Wake) Next() Wake { return Wake{w.At, w.Key + "\x00"} }

// Due returns up to limit wake-ups in order of time, beginning at from.
func (s *Shard) Due(ctx context.Context, from Wake, limit int) ([]Wake, error) {
	rows, err := s.scan(ctx, dueKey(from.Key, from.At), limit)
	list := make([]Wake, len(rows))
	for i, r := range rows {
		list[i] = Wake{r.Key.At, r.Key.Name}
	}
	return list, err
}

// pageSize is the number of records in a page of Keys.
const pageSize = 256

// Keys returns the keys of one page of records after the given key, as far as keep accepts them. last is where to
// continue, or "" at the end.
func (s *Shard) Keys(ctx context.Context, after string, keep func(r Record, wake int64) bool) (keys []string, last string, err error) {
	return s.keys(ctx, after, pageSize, keep)
}

// Sample is Keys for a few records.
func (s *Shard) Sample(ctx context.Context, keep func(r Record, wake int64) bool) ([]string, error) {
	keys, _, err := s.keys(ctx, "", pageSize/8, keep)
	return keys, err
}

func (s *Shard) keys(ctx context.Context, after string, limit int, keep func(Record, int64) bool) (keys []string, last string, err error) {
	rows, err := s.scan(ctx, stateKey(after+"\x00"), limit)
	for _, row := range rows {
		last = row.Key.Name
		if r, wake, err := decodeRecord(row.Value); err == nil && keep(r, wake) { // a damaged record fails its own load
			keys = append(keys, last)
		}
	}
	return keys, last, err
}

// IndexExpiry calls load with the keys of all records whose due row is missing or too late for the kind's ExpireAfter,
// as after that option was added or shortened. Loading such a key corrects its row. It reports whether there were
// none; later calls are then cheap.
func (s *Shard) IndexExpiry(ctx context.Context, load func(keys []string)) (done bool, err error) {
	expire, mark := s.space.expire, Key{Family: familyExpiry}
	var want []byte
	if expire > 0 {
		want = binary.BigEndian.AppendUint64(nil, uint64(expire))
	}
	marks, err := s.scan(ctx, mark, 1)
	if err != nil || len(marks) == 0 && want == nil || len(marks) > 0 && slices.Equal(marks[0].Value, want) {
		return err == nil, err
	}
	done = true
	for after, more := "", expire > 0; more; more = after != "" {
		var keys []string
		keys, after, err = s.Keys(ctx, after, func(r Record, wake int64) bool { return wake == 0 || wake > r.Expires(expire) })
		if err != nil {
			return false, err
		}
		if len(keys) > 0 {
			done = false
			load(keys)
		}
	}
	if !done {
		return false, nil
	}
	err = await(ctx, func(done func(error)) { s.rows.Commit([]Row{{Key: mark, Value: want, Delete: want == nil}}, done) })
	return err == nil, err
}
