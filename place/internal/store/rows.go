// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"hash/fnv"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/dbhook"
	"github.com/banyan-go/banyan/internal/external"
)

// ErrStale is place.ErrStale.
var ErrStale = errors.New("the place is lost")

// Timeout bounds one load or save.
const Timeout = 5 * time.Second

// Rows is a shard as its holder sees it. The first operation acquires it: from then on commits with lower tokens fail
// with ErrStale. Reads see all commits whose done has been called. After a commit has failed, it either has taken
// effect before the next operation or never will.
type Rows interface {
	Get(ctx context.Context, k Key) (value []byte, ok bool, err error)
	// Scan returns up to limit rows of one family, beginning at from. Only an empty result marks the end.
	Scan(ctx context.Context, from Key, limit int) ([]Row, error)
	// Commit applies all writes or none, within Timeout, and then calls done. It does not block. done must not block.
	Commit(writes []Row, done func(error))
	// CommitWith is Commit with SQL statements. Later commits may overtake it, and it may take twice as long.
	CommitWith(writes []Row, statements []external.Statement, done func(error))
	// CommitLater is Commit for writes that may wait a moment to share the transaction of another commit.
	CommitLater(writes []Row, done func(error))
	// Predecessor returns the token of the holder before this one, or 0. It is valid after any successful operation.
	Predecessor() uint64
}

// Key is the key of a row within its shard. Rows are ordered by its fields.
type Key struct {
	Family    string
	At        int64
	Name, Sub string
}

// The families of rows.
const (
	familyFence  = "fence"
	familyState  = "state"
	familyDue    = "due"
	familyExpiry = "expiry"

	// See Split.
	familyJournal = "journal"
	familySplit   = "split"

	familyTable   = "map/" // and the id of the table
	familyGarbage = "garbage"

	// See index.go.
	familyIndex   = "index/" // and the id of the index
	familyIndexes = "indexes"

	// See log.go.
	familyLog      = "log"
	familyFeed     = "feed/" // and the name of the log
	familyConsumer = "consumer"
	familyHold     = "hold"
	familyCut      = "cut"

	familyRelease = "release" // see UniqueMark

	familyReceipt = "receipt"
	familyTTL     = "ttl"
	familyInbox   = "inbox"
	familyOutbox  = "outbox"
	familyBacklog = "backlog"
	familyNamed   = "named"
	familyAttempt = "attempt"
	familyAnchor  = "anchor"
	// Any node may write these two, so they are only scanned. See shardID.key.
	familyPosted = "posted"
	familyDead   = "dead"

	familyTransit = "transit/" // and a hash of the receiver; any node may read it
)

func (k Key) isShared() bool {
	return k.Family == familyPosted || k.Family == familyDead || strings.HasPrefix(k.Family, familyTransit)
}

// Row is a row, or in a commit with Delete set, its removal.
type Row struct {
	Key    Key
	Value  []byte
	Delete bool
}

func (r Row) size() int { return rowOverhead + len(r.Key.Name) + len(r.Key.Sub) + len(r.Value) }

// Buckets is the number of buckets that keys are hashed to, and so the highest number of shards.
const Buckets = dbhook.Slots

// BucketOf returns the bucket of a key. Stored rows depend on it.
func BucketOf(key string) int { return int(hash(key) >> 52) }

// ShardOf returns which of n shards a key belongs to.
func ShardOf(key string, n int) int { return PartOf(key, n).Number }

// firstBucket returns the lowest bucket of one of n shards.
func firstBucket(shard, n int) int { return (shard*Buckets + n - 1) / n }

// Part is one of the shards of a kind that has Of shards.
type Part struct{ Number, Of int }

// PartOf returns the part of a key.
func PartOf(key string, of int) Part { return partOfBucket(BucketOf(key), of) }

func partOfBucket(bucket, of int) Part { return Part{bucket * of / Buckets, of} }

// Follows reports whether p can result from splitting the shards of a kind that has n.
func (p Part) Follows(n int) bool {
	return p.Of > n && p.Of <= Buckets && p.Of%n == 0 && p.Number >= 0 && p.Number < p.Of
}

// Successors returns the parts that have the keys of p when the number of shards is a multiple of p.Of.
func (p Part) Successors(into int) (list []Part) {
	for i := range into / p.Of {
		list = append(list, Part{p.Number*(into/p.Of) + i, into})
	}
	return list
}

func hash(key string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // never fails
	return Mix(h.Sum64())
}

// shardID names a shard in the database.
type shardID struct {
	space string
	slot  int // plus Buckets times the number of shards, if that has been raised
}

// bucket is the slot of the database.
func (id shardID) bucket() int { return id.slot % Buckets }

const entitySpace = "entities/"

// entityShard places a shard in the slot of one of its own buckets. Neighboring shards therefore share a Raft group,
// and a node that holds a range of shards commits to few groups.
func entityShard(kind string, shard, n int) shardID {
	return shardID{entitySpace + kind, entityBucket(kind, shard, n)}
}

func entityBucket(kind string, shard, n int) int {
	first := firstBucket(shard, n)
	span := firstBucket(shard+1, n) - first
	return first + int(hash(kind)%uint64(span))
}

// raisedShard is entityShard for a shard that a split has created.
func raisedShard(kind string, p Part) shardID {
	id := entityShard(kind, p.Number, p.Of)
	id.slot += p.Of * Buckets
	return id
}

func processShard(name string) shardID { return shardID{"process/" + name, BucketOf(name)} }

// await runs an asynchronous operation and waits for its result or for ctx.
func await(ctx context.Context, start func(done func(error))) error {
	result := make(chan error, 1)
	start(func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Mix has all bits of an FNV hash depend on all bytes: its high ones hardly depend on the last.
func Mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
