// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
)

const (
	// tokenPoll is how often a feed asks for a token if the leader has not prompted it. It bounds the delay of a notice
	// after a prompt was lost, or the leader has changed.
	tokenPoll = 2 * time.Second
	// tokenPause is the shortest time between two requests to one group.
	tokenPause = 50 * time.Millisecond
	// blindPoll is the time between two notices where there are no tokens.
	blindPoll = time.Second
)

// feeds has a feed for each table that has subscribers on this node.
type feeds struct {
	mu     sync.Mutex
	tables map[uint32]*feed
}

// feed follows the changes of one table.
type feed struct {
	db      *database
	table   tableRef
	changes changes
	ready   banyan.Latch // opens when all groups have answered
	cancel  context.CancelFunc

	// feeds.mu guards these.
	subscribers int
	prompts     map[uint64]chan struct{} // by group; each has a capacity of one
}

// acquire returns the feed of a table, which runs until its last user has called release, or the database is closed.
func (all *feeds) acquire(t *untypedTable) (f *feed, release func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	f = all.tables[t.id]
	if f == nil {
		ctx, cancel := context.WithCancel(context.Background())
		f = &feed{db: databaseOf(t.db), table: t.tableRef, cancel: cancel}
		if all.tables == nil {
			all.tables = map[uint32]*feed{}
		}
		all.tables[t.id] = f
		if databaseOf(t.db).users.enter() {
			go func() {
				defer databaseOf(t.db).users.leave()
				f.run(ctx)
			}()
		} else {
			f.ready.Open()
		}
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

// prompt makes a feed ask a group at once. It does not block.
func (all *feeds) prompt(id tokenID) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if f := all.tables[id.Table]; f != nil {
		select {
		case f.prompts[id.Group] <- struct{}{}:
		default:
		}
	}
}

func (f *feed) run(ctx context.Context) {
	defer f.changes.tell() // the subscribers learn that the database has closed
	if f.db.server != nil {
		// Comparing the rows would miss one that a subscriber has seen, and that came and went between two polls.
		f.ready.Open()
		for f.db.rest(ctx, blindPoll) == nil {
			f.changes.tell()
		}
		return
	}
	for f.followGroups(ctx) == errRegrouped {
	}
}

var errRegrouped = errors.New("the groups of the table have split")

// followGroups follows the groups of the current layout, until that changes.
func (f *feed) followGroups(ctx context.Context) error {
	layout := f.db.layout.get()
	groups := f.table.groups(layout)
	prompts := map[uint64]chan struct{}{}
	for _, g := range groups {
		prompts[g] = make(chan struct{}, 1)
	}
	f.db.feeds.mu.Lock()
	f.prompts = prompts
	f.db.feeds.mu.Unlock()
	var answers atomic.Int64
	answered := func() {
		if answers.Add(1) == int64(len(groups)) {
			f.ready.Open()
		}
	}
	return f.db.world.Each(ctx, len(groups), func(ctx context.Context, i int) error {
		return f.follow(ctx, layout, groups[i], prompts[groups[i]], sync.OnceFunc(answered))
	})
}

// follow reports each new token of a group. Errors need no notice: the token shows what was missed.
func (f *feed) follow(ctx context.Context, layout *txn.Layout, group uint64, prompt <-chan struct{}, answered func()) error {
	q := tokenCall{ID: tokenID{group, f.table.id}}
	for failures := 0; ; {
		a, err := f.db.askToken(ctx, q)
		wait := tokenPoll
		switch {
		case err != nil:
			wait = min(tokenPause<<min(failures, 6), tokenPoll) - tokenPause
			failures++
		default:
			failures = 0
			f.db.layout.learn(group, uint8(a.Version))
			if a.At != q.Token {
				q.Token = a.At
				f.changes.tell()
			}
			answered()
		}
		if f.db.layout.get().Level(group) != layout.Level(group) {
			return errRegrouped
		}
		if err := f.await(ctx, prompt, wait); err != nil {
			return err
		}
	}
}

// await waits for tokenPause, and then for a prompt or a timeout.
func (f *feed) await(ctx context.Context, prompt <-chan struct{}, timeout time.Duration) error {
	if err := f.db.rest(ctx, tokenPause); err != nil {
		return err
	}
	t := f.db.doze.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-prompt:
	case <-t.C:
	case <-ctx.Done():
		return ctx.Err()
	case <-f.db.closed:
		return ErrClosed
	}
	return nil
}

// askToken asks the leader of a group, wherever that is.
func (d *database) askToken(ctx context.Context, q tokenCall) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	here := func(ctx context.Context) (err error) {
		a, err = d.token(ctx, q, "")
		return err
	}
	s, ok := d.shards[q.ID.Group].(*spread)
	if !ok {
		err = here(ctx)
		return a, err
	}
	q.Cluster = s.m.cluster
	err = s.route(ctx, here, func(ctx context.Context, node uint64) (err error) {
		a, err = ask(ctx, s, node, q)
		return err
	})
	return a, err
}
