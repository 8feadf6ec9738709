// SPDX-License-Identifier: Apache-2.0

package db

// A subscription has three parts:
//
//  1. A replica keeps a journal of the keys that it writes to a watched table (table_journal.go).
//  2. The subscriber's node has one feed for each watched table. It reads a journal of each group, whenever that
//     prompts it (table_feed.go).
//  3. A goroutine of the subscriber sends it the notices, as fast as it takes them (this file). Or Table.Follow reads
//     the rows of the keys (table_follow.go).

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

// Changed is the message that [Table.Subscribe] sends.
type Changed struct {
	// Table is the name of the table.
	Table string
}

// Subscribe sends the process a [Changed] message once at the start, and then after each change to the table that
// any node commits, including dropping it. A [DB.View] that begins after the message was received sees the change;
// [Table.Dirty] may not. To learn which rows have changed, use [Table.Follow].
//
// Notifications are merged: the next one is held back until the process has reached the previous one. One may also
// arrive without a change, for example after a failover. Changes that are made while this node has no quorum are
// reported when it has one again. On PostgreSQL, a notification arrives every
// second, whether or not anything has changed.
//
// The subscription lasts until stop is called, the process exits, or the database is closed, which sends a final
// notification. One that is already in the mailbox stays there.
func (t *Table[K, V]) Subscribe(self *banyan.Self) (stop func()) { return t.core.subscribe(self) }

func (t *untypedTable) subscribe(self *banyan.Self) (stop func()) {
	s := &subscription{table: t, node: self.Node(), pid: self.PID()}
	stopped, cancel := context.WithCancel(context.Background())
	self.Go(func(life context.Context) error {
		ctx, end := context.WithCancel(s.node.Context(stopped))
		defer end()
		defer context.AfterFunc(life, end)()
		s.run(ctx)
		return nil
	})
	return func() {
		cancel()
		s.sending.Lock() // waits for a send that is under way
		defer s.sending.Unlock()
	}
}

type subscription struct {
	table   *untypedTable
	node    *banyan.Node
	pid     banyan.PID
	sending sync.Mutex
}

const (
	// firstNoticeWait is how long the first notice waits for all groups to answer. Each later answer adds a notice.
	firstNoticeWait = time.Second
	// maxMailboxPoll is the longest time between two checks of a slow subscriber.
	maxMailboxPoll = 100 * time.Millisecond
	// maxMailboxScan is how many queued messages such a check reads.
	maxMailboxScan = 1000
)

func (s *subscription) run(ctx context.Context) {
	d := databaseOf(s.table.db)
	f, release := d.feeds.acquire(s.table)
	defer release()
	f.awaitSettled(ctx, firstNoticeWait)
	var last notice
	for s.pace(ctx, func() bool { return s.taken(last) }) {
		changed := f.changes.wait()
		sent := func() (ok bool) {
			last, ok = s.send(ctx)
			return ok
		}
		closed := d.isClosed() // before the send, so that a notice follows the close
		if !s.pace(ctx, sent) || closed || changed.Wait(ctx) != nil {
			return
		}
	}
}

func (d *database) isClosed() bool {
	select {
	case <-d.closed:
		return true
	default:
		return false
	}
}

// pace calls done with exponential backoff until it returns true. It returns false if the subscription is over.
func (s *subscription) pace(ctx context.Context, done func() bool) bool {
	for wait := time.Millisecond; !done(); wait = min(2*wait, maxMailboxPoll) {
		if databaseOf(s.table.db).rest(ctx, wait) != nil {
			return false
		}
	}
	return true
}

// notice is the position of a message in a mailbox, in messages that the process has received.
type notice struct {
	sent int64 // up to this count, it has not been received
	due  int64 // at this count it has, unless the process receives selectively
}

// send fails if the mailbox is full, or ctx is done.
func (s *subscription) send(ctx context.Context) (n notice, ok bool) {
	s.sending.Lock()
	defer s.sending.Unlock()
	before, _ := s.node.Info(s.pid)
	if ctx.Err() != nil || banyan.Send(ctx, s.pid, Changed{s.table.name}) != nil {
		return n, false
	}
	after, _ := s.node.Info(s.pid)
	return notice{sent: received(before), due: int64(after.In)}, true
}

// received counts the messages that have left a mailbox. Turns would include those that Receive has put aside.
func received(p banyan.ProcessInfo) int64 { return int64(p.In) - int64(p.Queue) }

var changedType = reflect.TypeFor[Changed]().String()

// taken reports whether the process has got to a notice. It errs only towards true, so no notice is held back for ever.
func (s *subscription) taken(n notice) bool {
	p, _ := s.node.Info(s.pid)
	if p.Queue == 0 || received(p) >= n.due {
		return true
	}
	if p.Kind != "process" || received(p) == n.sent {
		return false
	}
	// A plain process may never take the messages that were ahead of the notice.
	queued := s.node.Mailbox(s.pid, maxMailboxScan)
	isNotice := func(m banyan.Queued) bool { return m.Type == changedType }
	return len(queued) < maxMailboxScan && !slices.ContainsFunc(queued, isNotice)
}
