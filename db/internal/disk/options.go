// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"
	"fmt"
	"runtime"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Options are those of one store of a node.
type Options struct {
	// FS and Dir are where the store lives. FS nil: the machine's own.
	FS  vfs.FS
	Dir string
	// CacheBytes is pebble's cache of blocks read, MemTableBytes how much is collected in memory before it is written as a
	// sorted table. 0: 8 MB each.
	CacheBytes    int64
	MemTableBytes uint64
	// Volatile: the store need not outlive the process. Nothing of it is made durable.
	Volatile bool
	// Manual turns off everything that pebble does in the background by itself, for simulations that must replay.
	Manual bool
}

// Open opens a pebble store on a guarded file system. The log of pebble itself marks how far it was synced, so that damage
// inside of the synced part is an error and not taken for a torn end. Check Guard.Err after each write: see quietFS.
func Open(o Options, tune func(*pebble.Options)) (*pebble.DB, *Guard, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = 8 << 20
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = 8 << 20
	}
	g := NewGuard(o.FS)
	cache := pebble.NewCache(o.CacheBytes)
	defer cache.Unref()
	opts := &pebble.Options{
		FS:                          quietFS{g, vfs.NewMem()},
		Cache:                       cache,
		MemTableSize:                o.MemTableBytes,
		FormatMajorVersion:          pebble.FormatWALSyncChunks,
		MaxManifestFileSize:         maxManifestBytes,
		MaxOpenFiles:                500,
		L0CompactionThreshold:       4,
		L0StopWritesThreshold:       64,
		MemTableStopWritesThreshold: 4,
		DisableAutomaticCompactions: o.Manual,
		Logger:                      logger{g},
		EventListener: &pebble.EventListener{
			BackgroundError: g.backgroundError,
			DataCorruption:  func(i pebble.DataCorruptionInfo) { _ = g.Fail("read "+i.Path, Damaged(i.Details)) },
		},
	}
	compactions := newScheduler()
	compactions.dead = g.dead
	opts.Experimental.CompactionScheduler = compactions
	// No compaction starts before the store is open: a failed pebble.Open frees its caches under a running one.
	_, slot := compactions.TrySchedule()
	if tune != nil {
		tune(opts)
	}
	opts.EnsureDefaults()
	g.dir, g.hasWAL = o.Dir, !opts.DisableWAL
	g.reading = opts.MakeReaderOptions()
	if err := g.checkFiles(); err != nil {
		return nil, nil, fmt.Errorf("open store %s: %w", o.Dir, err)
	}
	var db *pebble.DB
	err := g.await(func() (err error) {
		db, err = pebble.Open(o.Dir, opts)
		return err
	})
	if err == nil && g.Err() != nil {
		err = LifeOf(db, g).Close()
	}
	err = classify(err)
	if err != nil && errors.Is(g.Err(), ErrDamaged) {
		err = g.Err()
	}
	if err != nil {
		_ = g.Abandon() // what is left of it must not keep others out
		return nil, nil, fmt.Errorf("open store %s: %w", o.Dir, err)
	}
	slot.Done()
	if o.Manual {
		db.TestOnlyWaitForCleaning()
	}
	return db, g, nil
}

// maxBackgroundErrors is far more than a failed disk causes, which is one for the flush and one for the compaction.
const maxBackgroundErrors = 100

// backgroundError fails the store. Pebble retries without a pause, so a goroutine that keeps failing, as for the
// statistics of a damaged sstable, is stopped.
func (g *Guard) backgroundError(err error) {
	_ = g.Fail("background work", err)
	if g.backgroundErrors.Add(1) > maxBackgroundErrors {
		g.markWedged()
		runtime.Goexit()
	}
}

// markWedged records that a call of pebble was broken off, after the store has failed.
func (g *Guard) markWedged() { g.wedgeOnce.Do(func() { close(g.wedged) }) }

// await runs a call that waits for pebble's flushes and compactions. If one of them exits, the call never returns, and
// await returns the store's failure instead.
func (g *Guard) await(call func() error) error {
	result := make(chan error, 1)
	recovering := func() (err error) {
		defer Recover(&err)
		return call()
	}
	go func() { result <- recovering() }()
	select {
	case err := <-result:
		return err
	case <-g.wedged:
		return g.Err()
	}
}

// Fatal is what a write panics with in the goroutine that asked for it, after pebble gave up. Package disk's callers
// turn it into an error by Recover.
type Fatal struct{ Err error }

// Recover turns pebble's end in the caller's goroutine into an error.
//
//	defer disk.Recover(&err)
func Recover(err *error) {
	switch v := recover().(type) {
	case nil:
	case Fatal:
		*err = v.Err
	default:
		panic(v)
	}
}

// Recover is like the function Recover, but accepts any panic once the store has failed. Pebble panics with a plain
// error after some failures of its files.
func (g *Guard) Recover(err *error) {
	if v := recover(); v != nil {
		if *err = g.Err(); *err == nil {
			panic(v)
		}
		g.markWedged()
	}
}

// logger keeps pebble quiet, and catches its way to end the process.
type logger struct{ g *Guard }

func (logger) Infof(string, ...any)  {}
func (logger) Errorf(string, ...any) {}

// Fatalf must not return. Where a caller waits for a write it unwinds; in pebble's own goroutines, and in those that wait by Guard.Wait, it ends the goroutine,
// which gives back the locks that it holds: others may have views to close. The guard has told the owner, who leaves the store as it is.
func (l logger) Fatalf(format string, args ...any) {
	err := l.g.Fail("pebble", fmt.Errorf(format, args...))
	l.g.markWedged()
	if strings.HasPrefix(format, "pebble: fatal commit error") {
		panic(Fatal{err})
	}
	runtime.Goexit()
}
