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
	settleBy  time.Time                // until when a scan waits for them; valid if unsettled > 0
	backlogs  map[*backlog]bool
}

// rowSet names rows of a table.
type rowSet struct {
	all   bool            // they must be scanned
	keys  map[string]bool // stored keys; empty with all
	bytes int
}

func (s *rowSet) add(key string) {
	if s.all || s.keys[key] {
		return
	}
	if s.keys == nil {
		s.keys = map[string]bool{}
	}
	s.keys[key] = true
	s.bytes += len(key) + keyOverhead
}

// backlog is what a follower has yet to take. feed.mu guards it.
type backlog struct {
	rows    rowSet
	scan    bool          // other rows may have changed too
	changed chan struct{} // has a capacity of one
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
	f.prompt(id.Group)
}

// promptAll makes all feeds read all their journals. It does not block.
func (all *feeds) promptAll() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, f := range all.tables {
		f.mu.Lock()
		for group := range f.prompts {
			f.prompt(group)
		}
		f.mu.Unlock()
	}
}

// prompt is called with mu held.
func (f *feed) prompt(group uint64) {
	select {
	case f.prompts[group] <- struct{}{}:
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
	if f.unsettled == 0 {
		f.settleBy = time.Now().Add(patience)
	}
	f.unsettled += n
	if f.unsettled == 0 {
		f.settles.tell()
		for b := range f.backlogs {
			b.signal()
		}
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
	b = &backlog{scan: true, changed: make(chan struct{}, 1)}
	f.backlogs[b] = true
	return b, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.backlogs, b)
	}
}

func (b *backlog) add(page journalPage) {
	for _, key := range page.Keys {
		if len(key) >= txn.PrefixLen {
			b.rows.add(string(key))
		}
	}
	if b.rows.bytes > maxBacklogBytes {
		b.rows = rowSet{all: true}
	}
	b.scan = b.scan || !page.Complete
	b.signal()
}

func (b *backlog) signal() {
	select {
	case b.changed <- struct{}{}:
	default:
	}
}

// take empties a backlog. A scan stays in it while readers are looking for a journal, so that one is enough for all
// groups that fail over together. In that case, scanDue fires when it waits no longer.
func (f *feed) take(b *backlog) (taken rowSet, scanDue <-chan time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	taken, b.rows = b.rows, rowSet{}
	if !b.scan {
		return taken, nil
	}
	if wait := time.Until(f.settleBy); f.unsettled > 0 && wait > 0 {
		return taken, time.After(wait)
	}
	b.scan = false
	return rowSet{all: true}, nil
}
