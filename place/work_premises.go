// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/premise"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file connects work to package premise. All work has premises for its reads, which are read-only calls and Peek.
// A workRun also has them for its other calls. A turn stores those with its receipts instead: see cause_reopen.go.

// premiseRows implements premise.Store.
type premiseRows struct {
	p     *Placer
	scope string // is the same in all runs of the work
	ttl   time.Duration
	// keepsExpiry says that a repeat does not extend the rows, so that a client cannot keep a reply for ever.
	keepsExpiry bool
	// consumer is "" unless the work is a log entry.
	consumer consumerMark
}

func (s premiseRows) row(id string) store.Sent {
	return store.Sent{Bucket: store.BucketOf(s.scope), ID: deriveID(s.scope, "premise", id)}
}

func premiseOf(stored store.Sent) premise.Row {
	row := premise.Row{Follower: stored.Digest}
	if stored.Detail != "" {
		row.Reply = []byte(stored.Detail)
	}
	return row
}

func (s premiseRows) Find(ctx context.Context, ids ...string) ([]premise.Row, error) {
	rows := make([]premise.Row, len(ids))
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	err := dbHooks.View(ctx, s.p.db, func(tx *db.Tx) error {
		for i, id := range ids {
			stored, _, err := s.p.store.FindSent(tx, s.row(id))
			if err != nil {
				return err
			}
			rows[i] = premiseOf(stored)
		}
		return nil
	})
	return rows, premiseError(err)
}

func (s premiseRows) Edit(ctx context.Context, ids []string, edit func(int, premise.Row) premise.Row) error {
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	if s.consumer != "" {
		if err := s.consumer.set(ctx, s.p, s.ttl); err != nil {
			return premiseError(err)
		}
	}
	expires := storedTime(s.p.clock.Now().Add(s.ttl))
	return premiseError(dbHooks.Update(ctx, s.p.db, func(tx *db.Tx) error {
		for i, id := range ids {
			row := s.row(id)
			stored, found, err := s.p.store.FindSent(tx, row)
			if err == nil && found {
				err = s.p.store.DeleteSent(tx, stored)
			}
			next := edit(i, premiseOf(stored))
			row.Digest, row.Detail, row.Expires = next.Follower, string(next.Reply), expires
			if found && s.keepsExpiry {
				row.Expires = stored.Expires
			}
			if err == nil && next.Follower != "" {
				err = s.p.store.PutSent(tx, row)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}))
}

// premiseError drops the type of err: an unknown outcome of this transaction is not one of the program's.
func premiseError(err error) error {
	if err == nil {
		return nil
	}
	return Temporary(fmt.Errorf("%w: the reads of this work cannot be recorded for a retry: %v", banyan.ErrNotDelivered, err))
}

// releasePremises is called when a run has ended, and another may follow. run may be nil.
func releasePremises(ctx context.Context, run *premise.Run) {
	if run != nil {
		_ = run.Release(context.WithoutCancel(ctx)) // the next run then gets the same outcomes, and releases them
	}
}

// beforeUntracked is called before the work of ctx sends something that is not a call with a position.
func beforeUntracked(ctx context.Context, to string) error {
	var run *premise.Run
	if r := liveRun(ctx); r != nil {
		run = r.premises.Load()
	} else if c := liveCause(ctx); c != nil {
		run = c.premises.Load()
	}
	if run == nil {
		return nil
	}
	return run.Before(ctx, to, premise.Untracked)
}

// readPremises returns nil unless the work of ctx may run again. scope tells apart the requests that have one key.
func readPremises(ctx context.Context) (_ *premise.Run, scope string, _ error) {
	if r := liveRun(ctx); r != nil {
		scope, err := r.readScope(ctx)
		if err != nil || r.batch {
			return nil, "", err
		}
		return r.beginPremises(ctx), scope, nil
	}
	if c := rerunnable(ctx); c != nil && (c.call == nil || !c.call.causeOnly) {
		return c.readPremises(), "", nil
	}
	return nil, "", nil
}

func (r *workRun) readScope(ctx context.Context) (string, error) {
	if r.beforeRead == nil {
		return "", nil
	}
	return r.beforeRead(ctx)
}

// observeRead is called with the result of a read of a receiver. It replaces the reply with that of an earlier run, if
// that has built on it, and returns the error for the caller.
func observeRead(ctx context.Context, to string, query reflect.Value, reply turn.ReplyPointer, err error) error {
	run, scope, failed := readPremises(ctx)
	if run == nil {
		return cmp.Or(failed, err)
	}
	var outcome []byte
	if _, ofRuntime := err.(*banyan.OpError); !ofRuntime && (err == nil || !isTemporary(err)) {
		outcome = encodeOutcome(reply, err)
	}
	earlier, failed := run.Read(ctx, to, digestOf(scope, messageName(query.Type()), contentOf(query)), outcome)
	switch {
	case failed == premise.ErrTooMany:
		return Permanent(fmt.Errorf("%w: %w", ErrStateTooLarge, failed))
	case earlier == nil:
		return cmp.Or(failed, err)
	case earlier[0] == outcomeUnknown:
		return Permanent(errReadLost)
	}
	reflect.ValueOf(reply).Elem().SetZero()
	return hooks.Nested(decodeOutcome(earlier, reply))
}

var errReadLost = fmt.Errorf("%w: an earlier run of this work has read this and then changed it, and what it read was too "+
	"large to store: check what it has done, and read less, or after the change", banyan.ErrReplyLost)

// readJournal is the turn.Journal of a read-only call. It is also the turn.Ticket of one that has no stamp.
type readJournal struct {
	ctx   context.Context
	to    string
	query reflect.Value
}

func (readJournal) Stamp(bool) string       { return "" }
func (readJournal) Resends() bool           { return false }
func (j readJournal) Journal() turn.Journal { return j }
func (readJournal) Unchanged()              {}
func (readJournal) End(err error) error     { return err }

func (readJournal) Replay(turn.ReplyPointer) (done bool, _ error) { return false, nil }

func (j readJournal) Record(reply turn.ReplyPointer, err error) error {
	return observeRead(j.ctx, j.to, j.query, reply, err)
}

// unchangedJournal treats the reply to a request's call as that of a read if the call has changed nothing. The request
// has not looked for a premise before the call, since that would cost every write a lookup.
type unchangedJournal struct {
	readJournal
	t *ticket
}

func (j unchangedJournal) Record(reply turn.ReplyPointer, err error) error {
	if !j.t.unchanged {
		return err
	}
	return j.readJournal.Record(reply, err)
}

// readPremises returns the premises of a turn, and begins them with its first read.
func (c *cause) readPremises() *premise.Run {
	if c.premises.Load() == nil {
		first := c.call != nil && c.call.sort == stampNumbered && !c.call.resent
		rows := premiseRows{p: c.a.tenure.p, scope: c.rerunID(), ttl: max(time.Until(c.until), c.workTTL)}
		c.premises.CompareAndSwap(nil, premise.Begin(rows, first, unknownOutcome))
	}
	return c.premises.Load()
}
