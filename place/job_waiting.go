// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/addlog"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file reports the effects of a job or a step to its log: see package addlog.

// addLogOf returns nil unless ctx is that of a job or a step.
func addLogOf(ctx context.Context) *addlog.Attempt {
	if j := runningJobOf(ctx); j != nil && turn.CauseOf(ctx) == nil {
		return j.log
	}
	return nil
}

// AddOnce calls add, unless the job or step of ctx has added the same work in an attempt that then waited. sort is the
// type and the receiver of the work.
func (internals) AddOnce(ctx context.Context, sort, id string, add func() error) error {
	log := addLogOf(ctx)
	if log == nil {
		return add()
	}
	if usersql.TxOf(ctx) != nil { // nothing reports whether it commits
		log.Transacted()
		return add()
	}
	err := log.Add(sort, id, add)
	if errors.Is(err, addlog.ErrDiverged) {
		return Permanent(err)
	}
	return err
}

// addItemOnce is AddOnce for a post or a job that has its id. name is that of Named.
func addItemOnce(ctx context.Context, item store.Item, name string, add func() error) error {
	if addLogOf(ctx) == nil {
		return add()
	}
	id := item.ID
	if name != "" { // its id does not depend on its argument
		id += string(item.Data)
	}
	return internals{}.AddOnce(ctx, digestOf(item.To, item.Key, item.Name, name), id, add)
}

// noteCancellation is called when tx cancels a named job. The attempt may then add that again.
func noteCancellation(ctx context.Context, tx *db.Tx, job, name string) {
	if log := addLogOf(ctx); log != nil {
		dbHooks.UnlessRolledBack(tx, func() { log.Forget(digestOf("", "", job, name)) })
	}
}

// noteTransaction is called when tx adds work.
func noteTransaction(ctx context.Context, tx *db.Tx) {
	if log := addLogOf(ctx); log != nil {
		dbHooks.UnlessRolledBack(tx, log.Transacted)
	}
}

// watchedCall is the turn.Ticket of a call without a key that a job or a step makes. It changes nothing about the call.
type watchedCall struct {
	ticket turn.Ticket // nil if the call needs none
	log    *addlog.Attempt
}

// watchCall returns the ticket for a call without a key that may write. t may be nil.
func watchCall(ctx context.Context, to target, t turn.Ticket) turn.Ticket {
	log := addLogOf(ctx)
	builtIn := to.d.name == deskKind || to.d.name == runKind // AddOnce covers what must not be repeated there
	if log == nil || !log.WatchesCalls() || builtIn || to.d.saving == unsaved {
		return t
	}
	return watchedCall{t, log}
}

func (c watchedCall) Stamp(resent bool) string {
	if c.ticket == nil {
		return ""
	}
	return c.ticket.Stamp(resent)
}

func (c watchedCall) Resends() bool { return c.ticket != nil && c.ticket.Resends() }

func (watchedCall) Journal() turn.Journal { return nil }

func (c watchedCall) End(err error) error {
	if countsAsEffect(err) {
		c.log.Called()
	}
	if c.ticket == nil {
		return err
	}
	return c.ticket.End(err)
}

// countsAsEffect also counts a handler that has failed, because no rollback covers its own calls. The exception is one
// that reports a delay, a full outbox or another build: passing those on is promised to use no attempt.
func countsAsEffect(err error) bool {
	if err == nil || isUndecided(err) {
		return true
	}
	v := classify(err)
	asksForRepeat := (v.After > 0 || v.OtherBuild) && !wraps(err, failure.ErrOffline)
	return !asksForRepeat && !errors.Is(err, banyan.ErrNotDelivered)
}
