// SPDX-License-Identifier: Apache-2.0

package disk

// Pebble has no operation that erases data. DB.Compact alone leaves deleted keys and values in five places, and Purge
// has a step for each:
//
//  1. An open snapshot keeps the versions that it can read. Purge waits for the snapshots that are older than the call.
//  2. A manual compaction skips bottom-level sstables that nothing overlaps, and moves an sstable down unchanged if it
//     can. Both may hold tombstones, or versions that a snapshot once needed. Purge forces a rewrite of them.
//  3. An obsolete WAL file is kept for recycling, and a recycled one is overwritten only as far as it is used. Purge
//     suspends recycling, and rotates the WAL until the old files are gone.
//  4. The MANIFEST has the first and last key of every sstable since it was created, and pebble keeps the previous
//     MANIFEST too. Purge forces a rotation, and removes the old ones.
//  5. Obsolete sstables are removed in the background, after their last iterator is closed. Purge waits for that.
//
// Steps 2 to 5 check their result against the list of sstables or the directory, because writes, flushes and automatic
// compactions continue meanwhile.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/banyan-go/banyan/internal/backoff"
)

const (
	// maxManifestBytes is the size at which pebble may rotate the MANIFEST. There is no call that rotates it, so the
	// limit has to be low enough for Purge to reach. It holds several hundred edits.
	maxManifestBytes = 64 << 10
	// purgePoll is how often Purge checks for what pebble has no notification of.
	purgePoll = 20 * time.Millisecond
	// maxPurgeSublevels is the depth of L0 at which Purge pauses its flushes. Writes would stall at 64.
	maxPurgeSublevels = 16
)

// Purge writes tombstones for these keys, which no store may use. All rows lie between lowKey and highKey. paddingKey
// is the prefix of a long key that fills the MANIFEST when it is recorded as the bound of an sstable.
var (
	lowKey     = []byte{0x00, 0x00}
	highKey    = []byte{0xff, 0xff}
	paddingKey = []byte{0xff, 0xfe}
)

// Purge removes from the store's files all keys and values that were deleted or overwritten before the call. The store
// remains in use, but must not be closed until Purge returns. Purge blocks while an older snapshot or iterator is
// open, and while pebble has a backlog of automatic compactions, which have priority. Concurrent calls run one at a
// time.
func (l Life) Purge(ctx context.Context) error {
	select {
	case l.guard.purging <- struct{}{}:
	case <-l.guard.Dead():
		return l.guard.Err()
	case <-ctx.Done():
		return fmt.Errorf("wait for another compaction: %w", ctx.Err())
	}
	defer func() { <-l.guard.purging }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var err error
	done := make(chan struct{})
	if err := l.Enter(); err != nil {
		return err
	}
	go func() { // a compaction never starts once the store has failed, and waits for ctx
		defer close(done)
		defer l.Leave()
		defer l.guard.Recover(&err)
		err = l.purge(ctx)
	}()
	if dead := l.guard.Wait(done); dead != nil {
		return dead
	}
	return err
}

func (l Life) purge(ctx context.Context) error {
	barrier, err := l.writeTombstones(lowKey)
	if err != nil {
		return err
	}
	err = poll(ctx, func() (bool, error) {
		s := l.db.Metrics().Snapshots
		return s.Count == 0 || s.EarliestSeqNum > barrier, nil
	})
	if err != nil {
		return fmt.Errorf("wait for older transactions, backups and replica transfers: %w", err)
	}
	if err := l.compactToBottom(ctx, barrier); err != nil {
		return fmt.Errorf("compact sstables: %w", err)
	}
	if err := l.rewriteBottom(ctx, barrier); err != nil {
		return fmt.Errorf("rewrite sstables: %w", err)
	}
	if err := l.replaceWALs(ctx); err != nil {
		return fmt.Errorf("replace WAL files: %w", err)
	}
	if err := l.replaceManifest(ctx); err != nil {
		return fmt.Errorf("replace the MANIFEST: %w", err)
	}
	if err := l.awaitObsoleteTables(ctx); err != nil {
		return err
	}
	return SyncDir(l.guard, l.guard.dir)
}

// compactToBottom compacts until everything up to barrier is in the bottom level. One pass is enough unless an
// automatic compaction adds a level meanwhile.
func (l Life) compactToBottom(ctx context.Context, barrier pebble.SeqNum) error {
	old := func(t pebble.SSTableInfo) bool { return t.SmallestSeqNum <= barrier }
	return poll(ctx, func() (bool, error) {
		// The tombstone guarantees that there is something to compact. Pebble runs one compaction at a time, so one
		// that started while an older snapshot was open has finished afterwards.
		if _, err := l.writeTombstones(lowKey); err != nil {
			return false, err
		}
		if err := l.db.Compact(ctx, []byte{0x00}, highKey, false); err != nil {
			return false, err
		}
		levels, err := l.db.SSTables()
		if err != nil {
			return false, err
		}
		return !slices.ContainsFunc(slices.Concat(levels[:len(levels)-1]...), old), nil
	})
}

// rewriteBottom rewrites the bottom-level sstables that may hold tombstones or old versions from before barrier.
func (l Life) rewriteBottom(ctx context.Context, barrier pebble.SeqNum) error {
	tables, err := l.liveTables()
	if err != nil {
		return err
	}
	var pending []string
	for name, t := range tables {
		// A compaction sets a sequence number to zero only for the last remaining version of a live key.
		if t.LargestSeqNum > 0 && t.SmallestSeqNum <= barrier && bytes.Compare(t.Largest.UserKey, lowKey) >= 0 {
			pending = append(pending, name)
		}
	}
	if len(pending) == 0 {
		return nil
	}
	return poll(ctx, func() (bool, error) {
		// A compaction rewrites all that lies between the bounds of its input, so two tombstones make it rewrite every
		// level. The snapshot keeps pebble from dropping them before they reach the bottom.
		keep := l.db.NewSnapshot()
		defer keep.Close()
		if _, err := l.writeTombstones(lowKey, highKey); err != nil {
			return false, err
		}
		if err := l.db.Compact(ctx, []byte{0x00}, highKey, false); err != nil {
			return false, err
		}
		tables, err := l.liveTables()
		return !slices.ContainsFunc(pending, func(name string) bool { return tables[name] != nil }), err
	})
}

// replaceWALs rotates the WAL until none of its present files is left. Pebble recycles the oldest file first.
func (l Life) replaceWALs(ctx context.Context) error {
	if !l.guard.hasWAL {
		return nil
	}
	l.guard.noRecycling.Store(true)
	defer l.guard.noRecycling.Store(false)
	if err := l.flush(); err != nil { // a rotation that is in progress may still recycle a file
		return err
	}
	old, err := l.files("", ".log")
	if err != nil {
		return err
	}
	return poll(ctx, func() (bool, error) {
		if err := l.flush(); err != nil {
			return false, err
		}
		now, err := l.files("", ".log")
		return !slices.ContainsFunc(old, func(name string) bool { return slices.Contains(now, name) }), err
	})
}

// replaceManifest flushes until pebble starts a new MANIFEST, and removes the older ones. Pebble does so when the file
// has reached maxManifestBytes and has more edits than there are sstables.
func (l Life) replaceManifest(ctx context.Context) error {
	old, err := l.files("MANIFEST-", "")
	if err != nil {
		return err
	}
	err = poll(ctx, func() (bool, error) {
		if l.db.Metrics().Levels[0].Sublevels >= maxPurgeSublevels {
			return false, nil
		}
		// List first: a new file is not yet the current MANIFEST, but it is when the next flush has been recorded.
		now, err := l.files("MANIFEST-", "")
		if err != nil {
			return false, err
		}
		return slices.ContainsFunc(now, func(name string) bool { return !slices.Contains(old, name) }), l.flush()
	})
	if err != nil {
		return err
	}
	for _, name := range old {
		if err := l.guard.Remove(l.guard.PathJoin(l.guard.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// awaitObsoleteTables waits until each sstable in the directory is either removed or live. That includes the files of
// Raft snapshots that are being received.
func (l Life) awaitObsoleteTables(ctx context.Context) error {
	pending, err := l.files("", ".sst")
	if err != nil {
		return err
	}
	err = poll(ctx, func() (bool, error) {
		live, err := l.liveTables()
		if err != nil {
			return false, err
		}
		now, err := l.files("", ".sst")
		if err != nil {
			return false, err
		}
		pending = slices.DeleteFunc(pending, func(name string) bool { return live[name] != nil || !slices.Contains(now, name) })
		return len(pending) == 0, nil
	})
	if err != nil {
		return fmt.Errorf("wait for the removal of %s: %w", strings.Join(pending, ", "), err)
	}
	return nil
}

// writeTombstones deletes keys that do not exist, and returns the sequence number of the first tombstone.
func (l Life) writeTombstones(keys ...[]byte) (pebble.SeqNum, error) {
	if err := l.guard.Err(); err != nil {
		return 0, err
	}
	b := l.db.NewBatch()
	defer b.Close()
	for _, k := range keys {
		if err := b.Delete(k, nil); err != nil {
			return 0, err
		}
	}
	first, err := Commit(b)
	if err != nil {
		return 0, l.guard.Fail("purge", err)
	}
	return first, nil
}

// flush writes an sstable that pads the MANIFEST, and rotates the WAL if there is one.
func (l Life) flush() error {
	key := slices.Concat(paddingKey, make([]byte, maxManifestBytes/2))
	if _, err := l.writeTombstones(key); err != nil {
		return err
	}
	done, err := l.db.AsyncFlush()
	if err != nil {
		return err
	}
	return l.guard.Wait(done)
}

// liveTables returns the sstables of the current version by file name.
func (l Life) liveTables() (map[string]*pebble.SSTableInfo, error) {
	levels, err := l.db.SSTables()
	tables := map[string]*pebble.SSTableInfo{}
	for _, t := range slices.Concat(levels...) {
		tables[t.BackingSSTNum.String()+".sst"] = &t
	}
	return tables, err
}

// files lists the store's files that have a prefix and a suffix.
func (l Life) files(prefix, suffix string) ([]string, error) {
	names, err := l.guard.List(l.guard.dir)
	return slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, prefix) || !strings.HasSuffix(name, suffix)
	}), err
}

// poll calls step until it reports true or fails, or ctx is done.
func poll(ctx context.Context, step func() (bool, error)) error {
	for {
		if done, err := step(); done || err != nil {
			return err
		}
		if !backoff.Sleep(ctx, purgePoll) {
			return ctx.Err()
		}
	}
}
