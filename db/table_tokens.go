// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
)

func init() {
	banyan.RegisterCall[tokenCall]("%banyan_db_token")
	banyan.RegisterCast[tokenPrompt]("%banyan_db_token_prompt")
	banyan.RegisterType[tokenID]("#{}")
}

const (
	// tokenTimeout bounds one request for a token.
	tokenTimeout = 5 * time.Second
	// tokenLife is how long a token that nobody asks for is kept, at least.
	tokenLife = 30 * time.Second
)

// tokenID names the part of a table that one group has.
type tokenID struct {
	Group uint64
	Table uint32
}

// token stands for the rows of a table in one replica, and is dropped when they change. Its value is random, so a feed
// that gets the same one twice has asked the same replica, and has missed nothing.
type token struct {
	value   uint64
	asked   time.Time
	prompts map[banyan.Atom]func() // by the node that has asked; they do not block
}

// tokens has those of one state store.
type tokens struct {
	count      atomic.Int64 // of all; while it is 0, a write costs nothing else
	nextExpiry atomic.Pointer[time.Time]

	mu  sync.Mutex
	all map[tokenID]*token
}

// get returns the current value of a token, and has prompt called when that is dropped. A write that misses the new
// token was committed before get returned.
func (ts *tokens) get(id tokenID, node banyan.Atom, prompt func()) uint64 {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.all[id]
	if t == nil {
		if ts.all == nil {
			ts.all = map[tokenID]*token{}
		}
		t = &token{value: rand.Uint64()>>1 + 1, prompts: map[banyan.Atom]func(){}}
		ts.all[id] = t
		ts.count.Add(1)
	}
	t.asked = time.Now()
	t.prompts[node] = prompt
	return t.value
}

// applied drops the tokens that a committed batch has outdated.
func (ts *tokens) applied(group uint64, writes batchrepr.Reader) {
	if ts.count.Load() == 0 {
		return
	}
	ts.expire()
	level := txn.LevelKey(group)
	var last uint32
	for {
		_, key, _, ok, err := writes.Next()
		if err != nil || bytes.Equal(key, level) { // a split moves rows to another group
			ts.invalidate(func(id tokenID) bool { return id.Group == group })
		}
		if err != nil || !ok {
			return
		}
		table, ok := txn.TableOf(key)
		if !ok {
			_, table, ok = txn.CutMark(key)
		}
		if ok && table != last {
			last = table
			ts.drop(tokenID{group, table})
		}
	}
}

// invalidate drops the tokens that match.
func (ts *tokens) invalidate(match func(tokenID) bool) {
	ts.dropIf(func(id tokenID, _ *token) bool { return match(id) })
}

// expire drops the tokens that nobody asks for any more.
func (ts *tokens) expire() {
	now := time.Now()
	if next := ts.nextExpiry.Load(); next != nil && now.Before(*next) {
		return
	}
	ts.nextExpiry.Store(new(now.Add(tokenLife)))
	ts.dropIf(func(_ tokenID, t *token) bool { return now.Sub(t.asked) > tokenLife })
}

func (ts *tokens) dropIf(match func(tokenID, *token) bool) {
	var ids []tokenID
	ts.mu.Lock()
	for id, t := range ts.all {
		if match(id, t) {
			ids = append(ids, id)
		}
	}
	ts.mu.Unlock()
	for _, id := range ids {
		ts.drop(id)
	}
}

func (ts *tokens) drop(id tokenID) {
	ts.mu.Lock()
	t := ts.all[id]
	delete(ts.all, id)
	ts.mu.Unlock()
	if t == nil {
		return
	}
	ts.count.Add(-1)
	for _, prompt := range t.prompts {
		prompt()
	}
}

// tokenCall asks the leader of a group for a token. The answer has it in At, and the group's level in Version. It is
// no long poll, because a node does not finish its drain while it owes a reply.
type tokenCall struct {
	Cluster uint64
	ID      tokenID
	Token   uint64 // that the caller has
}

// Call implements banyan.Query.
func (q tokenCall) Call(d *rpcServer, self *banyan.Self) (answer, error) {
	if a := d.serves(q.Cluster); a != nil {
		return *a, nil
	}
	if d.m.db.shards[q.ID.Group] == nil {
		return answer{Code: codeNoGroup}, nil
	}
	caller := self.Caller().Node
	return answerLater(d, self, func(ctx context.Context) (answer, error) {
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		a, err := d.m.db.token(ctx, q, caller)
		if err != nil {
			return failure(err), nil
		}
		return a, nil
	})
}

// token answers a tokenCall from a node, or with "" from this one. It fails unless this node leads the group.
func (d *database) token(ctx context.Context, q tokenCall, from banyan.Atom) (answer, error) {
	l := d.localOf(q.ID.Group)
	if _, err := l.Confirm(ctx); err != nil {
		return answer{}, err
	}
	value := l.copies.tokens.get(q.ID, from, func() { d.promptFeed(from, q.ID) })
	v, err := l.view(ctx, true)
	if err != nil {
		return answer{}, err
	}
	defer v.close()
	if value == q.Token {
		d.resolveWriters(ctx, v, q.ID)
	}
	return answer{At: value, Version: uint64(v.level())}, nil
}

// resolveWriters applies the writes to a table that are committed, but whose coordinator has died before it told this
// group. Errors are ignored: the next request tries again.
func (d *database) resolveWriters(ctx context.Context, v view, id tokenID) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	from, to := txn.SlotsAt(id.Group, v.level())
	prefix := txn.Prefix(from, id.Table)
	rows := txn.Scan{From: prefix, To: txn.After(prefix), More: to - from}
	mark := txn.Read{Key: txn.MarkKey(id.Group, id.Table)}
	writers, err := v.writers(ctx, &txn.Entry{Reads: []txn.Read{mark}, Scans: []txn.Scan{rows}})
	if err == nil {
		_, _ = d.txns().Undecided(ctx, id.Group, writers)
	}
}

// promptFeed tells the feed on a node that its token is outdated. It does not block.
func (d *database) promptFeed(node banyan.Atom, id tokenID) {
	if node == "" {
		d.feeds.prompt(id)
		return
	}
	d.member.run(func(ctx context.Context) {
		to := banyan.At[*rpcServer](rpcName, node)
		_ = banyan.Cast(banyan.NoConnect(banyan.NoWait(ctx)), to, tokenPrompt{id}) // the feed also polls
	})
}

// tokenPrompt says that a token is outdated.
type tokenPrompt struct{ ID tokenID }

// Cast implements banyan.Note.
func (n tokenPrompt) Cast(d *rpcServer, _ *banyan.Self) error {
	d.m.db.feeds.prompt(n.ID)
	return nil
}
