// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/internal/dberr"
)

// ErrDead is what every write to a guarded file system returns after the first that failed. Close the store, and open it
// again: only then is it known what the disk has kept.
var ErrDead = dberr.ErrDead

// Guard is a file system that dies of its first failed write.
type Guard struct {
	vfs.FS

	mu      sync.Mutex
	err     error
	dead    chan struct{}
	lock    io.Closer    // pebble's, of the folder
	running atomic.Int64 // what is under way that changes files

	// wedged is closed once a call of pebble was broken off, so that pebble cannot be closed. err is then set.
	wedged           chan struct{}
	wedgeOnce        sync.Once
	backgroundErrors atomic.Int64

	writing  sync.Map     // each *guarded that is open for writing
	uses     atomic.Int64 // the calls between Life.Enter and Life.Leave, plus shut
	released atomic.Bool  // pebble's Close was called

	// For Life.Purge. Open sets dir and hasWAL.
	dir         string
	hasWAL      bool
	purging     chan struct{} // holds a token while a purge runs
	noRecycling atomic.Bool   // ReuseForWrite replaces the old file with an empty one

	reading sstable.ReaderOptions // for Life.Verify
}

// NewGuard guards a file system.
func NewGuard(fs vfs.FS) *Guard {
	return &Guard{FS: fs, dead: make(chan struct{}), wedged: make(chan struct{}), purging: make(chan struct{}, 1)}
}

// Cause is what the first store died of that did, for people.
func Cause(errs ...error) string {
	if err := Failure(errs...); err != nil {
		return strings.TrimPrefix(err.Error(), ErrDead.Error()+": ")
	}
	return "it is being opened again"
}

// Failure returns the first error of stores that is not just the result of Abandon, or nil.
func Failure(errs ...error) error {
	for _, err := range errs {
		if err != nil && !errors.Is(err, errAbandoned) {
			return err
		}
	}
	return nil
}

// Dead is closed once the guard has seen a failure.
func (g *Guard) Dead() <-chan struct{} { return g.dead }

// Err is nil, or wraps ErrDead and the first failure.
func (g *Guard) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}

// Fail kills the store from outside: its owner found damage by other means than a failed write.
func (g *Guard) Fail(what string, err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = fmt.Errorf("%w: %s: %w", ErrDead, what, classify(err))
		close(g.dead)
	}
	return g.err
}

// Wait waits for something that pebble does in the background, or for the failure of the store.
func (g *Guard) Wait(done <-chan struct{}) error {
	select {
	case <-done:
	case <-g.dead:
	}
	return g.Err()
}

// errAbandoned is what a store dies of that was given up alive.
var errAbandoned = errors.New("it was abandoned")

// Abandon makes sure that the store changes nothing any more, and gives its folder back: another one may be opened there. What is under way is waited for, for a moment.
func (g *Guard) Abandon() error {
	_ = g.Fail("use", errAbandoned)
	for range 100 {
		if g.running.Load() == 0 {
			return unlocker{g}.Close()
		}
		time.Sleep(10 * time.Millisecond)
	}
	return fmt.Errorf("%w: a write is still in progress", g.Err())
}

// change runs f, which changes files, if the store lives.
func (g *Guard) change(f func() error) error {
	g.running.Add(1)
	defer g.running.Add(-1)
	if err := g.Err(); err != nil {
		return err
	}
	return f()
}

func (g *Guard) do(what string, f func() error) error {
	return g.change(func() error {
		if err := f(); err != nil {
			return g.Fail(what, err)
		}
		return nil
	})
}

// Lock implements vfs.FS.
func (g *Guard) Lock(name string) (io.Closer, error) {
	c, err := g.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lock = c
	return unlocker{g}, nil
}

// unlocker gives the folder back when pebble is closed.
type unlocker struct{ g *Guard }

// Close implements io.Closer.
func (u unlocker) Close() error {
	u.g.mu.Lock()
	lock := u.g.lock
	u.g.lock = nil
	u.g.mu.Unlock()
	if lock == nil {
		return nil
	}
	return lock.Close()
}

// Remove implements vfs.FS. That a file stays is no failure.
func (g *Guard) Remove(name string) error { return g.change(func() error { return g.FS.Remove(name) }) }

// RemoveAll implements vfs.FS.
func (g *Guard) RemoveAll(name string) error {
	return g.change(func() error { return g.FS.RemoveAll(name) })
}

// Link implements vfs.FS.
func (g *Guard) Link(old, name string) error {
	return g.change(func() error { return g.FS.Link(old, name) })
}

func (g *Guard) open(verb, name string, f func() (vfs.File, error)) (vfs.File, error) {
	var file vfs.File
	err := g.do(verb+" "+name, func() (err error) { file, err = f(); return err })
	if err != nil {
		return nil, err
	}
	opened := &guarded{file, g, name}
	g.writing.Store(opened, nil)
	return opened, nil
}

// closeLeftovers closes the files that pebble has forgotten, as it does with an sstable that it could not finish.
func (g *Guard) closeLeftovers() {
	for f := range g.writing.Range {
		_ = f.(*guarded).Close() // nothing depends on its content
	}
}

// Create implements vfs.FS.
func (g *Guard) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return g.create(name, c, func() (vfs.File, error) { return g.FS.Create(name, c) })
}

// create is open for a file that may be one of pebble's log.
func (g *Guard) create(name string, c vfs.DiskWriteCategory, open func() (vfs.File, error)) (vfs.File, error) {
	return g.open("create", name, func() (vfs.File, error) {
		f, err := open()
		if err == nil && c == walCategory && f.Fd() != vfs.InvalidFd {
			f = newLogFile(f)
		}
		return f, err
	})
}

// OpenReadWrite implements vfs.FS.
func (g *Guard) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return g.open("open", name, func() (vfs.File, error) { return g.FS.OpenReadWrite(name, c, opts...) })
}

// OpenDir implements vfs.FS. Reading is not guarded, syncing is.
func (g *Guard) OpenDir(name string) (vfs.File, error) {
	f, err := g.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &guarded{f, g, name}, nil
}

// ReuseForWrite implements vfs.FS.
func (g *Guard) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return g.create(name, c, func() (vfs.File, error) {
		if !g.noRecycling.Load() {
			return g.FS.ReuseForWrite(old, name, c)
		}
		if err := g.FS.Remove(old); err != nil {
			return nil, err
		}
		return g.FS.Create(name, c)
	})
}

// Rename implements vfs.FS.
func (g *Guard) Rename(old, name string) error {
	return g.do("rename "+old, func() error { return g.FS.Rename(old, name) })
}

// guarded is a file whose writes and syncs are watched.
type guarded struct {
	vfs.File
	g    *Guard
	name string
}

func (f *guarded) Write(p []byte) (n int, err error) {
	err = f.g.do("write "+f.name, func() (err error) { n, err = f.File.Write(p); return err })
	return n, err
}

func (f *guarded) WriteAt(p []byte, at int64) (n int, err error) {
	err = f.g.do("write "+f.name, func() (err error) { n, err = f.File.WriteAt(p, at); return err })
	return n, err
}

func (f *guarded) Close() error {
	f.g.writing.Delete(f)
	return f.File.Close()
}

func (f *guarded) Sync() error     { return f.g.do("sync "+f.name, f.File.Sync) }
func (f *guarded) SyncData() error { return f.g.do("sync "+f.name, f.File.SyncData) }

func (f *guarded) SyncTo(length int64) (full bool, err error) {
	err = f.g.do("sync "+f.name, func() (err error) { full, err = f.File.SyncTo(length); return err })
	return full, err
}

// Preallocate implements vfs.File. Without it the file grows as it is written.
func (f *guarded) Preallocate(offset, length int64) error {
	return f.g.change(func() error { return f.File.Preallocate(offset, length) })
}
