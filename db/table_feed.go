// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/db/internal/txn"
)

const (
	// maxBacklogBytes bounds the keys that are kept for one follower. Beyond it, the follower scans.
	maxBacklogBytes = 16 << 20
	// serverPoll is the time between two polls on an external engine.
	serverPoll = time.Second
)

// feeds has a feed for each table that has subscribers on this node.
type feeds struct {
	mu      sync.Mutex
	tables  map[uint32]*feed
	sources sourceMonitors
	scans   atomic.Int64 // by followers; tests read it
}

// feed follows the changes of one table, with a partReader for each of its groups.
type feed struct {
	db      *database
	table   tableRef
	changes changes // after each change, and when the database closes
	settles changes // when unsettled falls to 0
	cancel  context.CancelFunc
	readers sync.WaitGroup

	subscribers int // guarded by feeds.mu

	mu        sync.Mutex
	prompts   map[uint64]chan struct{} // by group; each has a capacity of one
	unsettled int                      // how many readers are looking for a journal
	backlogs  map[*backlog]bool
}

// backlog is what a follower has yet to read. feed.mu guards it.
type backlog struct {
	scan  bool            // any row may have changed; keys is empty then
	keys  map[string]bool // stored keys
	bytes int
}

// acquire returns the feed of a table, which runs until its last user has called release, or the database is closed.
func (all *feeds) acquire(t *untypedTable) (f *feed, release func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	f = all.tables[t.id]
	if f == nil {
		f = startFeed(databaseOf(t.db), t.tableRef)
		if all.tables == nil {
			all.tables = map[uint32]*feed{}
		}
		all.tables[t.id] = f
	}
	f.subscribers++
	return f, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		f.subscribers--
		if f.subscribers == 0 {
			f.cancel()
			delete(all.tables, t.id)
		}
	}
}

// prompt makes a feed read the journal of a group. It does not block.
func (all *feeds) prompt(id partID) {
	all.mu.Lock()
	f := all.tables[id.Table]
	all.mu.Unlock()
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	select {
	case f.prompts[id.Group] <- struct{}{}:
	default:
	}
}

func startFeed(d *database, table tableRef) *feed {
	ctx, cancel := context.WithCancel(context.Background())
	f := &feed{db: d, table: table, cancel: cancel, prompts: map[uint64]chan struct{}{}, backlogs: map[*backlog]bool{}}
	if !d.users.enter() {
		return f
	}
	if d.server != nil {
		f.readers.Go(func() { f.tellBlindly(ctx) })
	} else {
		layout := d.layout.get()
		for _, g := range table.groups(layout) {
			f.startReader(ctx, &partReader{id: partID{g, table.id}, level: layout.Level(g)})
		}
	}
	go func() {
		defer d.users.leave()
		f.readers.Wait()
		f.changes.tell()
		f.settles.tell()
	}()
	return f
}

// tellBlindly serves Subscribe on an external engine. Comparing the rows would miss one that a subscriber has seen, and
// that came and went between two polls. Follow knows what it has seen, so it can compare: see table_follow_external.go.
func (f *feed) tellBlindly(ctx context.Context) {
	for f.db.rest(ctx, serverPoll) == nil {
		f.changes.tell()
	}
}

func (f *feed) startReader(ctx context.Context, r *partReader) {
	r.feed, r.prompts = f, make(chan struct{}, 1)
	f.mu.Lock()
	f.prompts[r.id.Group] = r.prompts
	f.mu.Unlock()
	r.setUnsettled(true)
	f.readers.Go(func() { r.run(ctx) })
}

// addUnsettled changes the number of readers that are looking for a journal.
func (f *feed) addUnsettled(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unsettled += n
	if f.unsettled == 0 {
		f.settles.tell()
	}
}

// awaitSettled waits until all groups have answered, but no longer than timeout. A read before that would have to be
// repeated for each later answer.
func (f *feed) awaitSettled(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	f.mu.Lock()
	settles, unsettled := f.settles.wait(), f.unsettled
	f.mu.Unlock()
	if unsettled > 0 && !f.db.isClosed() {
		_ = settles.Wait(ctx) // the caller continues in any case
	}
}

// publish passes on what a reader has found.
func (f *feed) publish(page journalPage) {
	if page.Complete && len(page.Keys) == 0 {
		return
	}
	f.mu.Lock()
	for b := range f.backlogs {
		b.add(page)
	}
	f.mu.Unlock()
	f.changes.tell()
}

// newBacklog returns a backlog that begins with a scan.
func (f *feed) newBacklog() (b *backlog, release func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	b = &backlog{scan: true}
	f.backlogs[b] = true
	return b, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.backlogs, b)
	}
}

func (b *backlog) add(page journalPage) {
	if b.scan {
		return
	}
	if b.keys == nil {
		b.keys = map[string]bool{}
	}
	for _, key := range page.Keys {
		if len(key) >= txn.PrefixLen && !b.keys[string(key)] {
			b.keys[string(key)] = true
			b.bytes += len(key) + keyOverhead
		}
	}
	if !page.Complete || b.bytes > maxBacklogBytes {
		*b = backlog{scan: true}
	}
}

// take waits until a backlog has something, and empties it.
func (f *feed) take(ctx context.Context, b *backlog) (taken backlog, err error) {
	for {
		changed := f.changes.wait()
		f.mu.Lock()
		scan, some := b.scan, len(b.keys) > 0
		f.mu.Unlock()
		if f.db.isClosed() {
			return taken, ErrClosed
		}
		if scan {
			f.awaitSettled(ctx, patience) // one scan for all groups that fail over together
		}
		if scan || some {
			break
		}
		if err := changed.Wait(ctx); err != nil {
			return taken, err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	taken, *b = *b, backlog{}
	return taken, nil
}
