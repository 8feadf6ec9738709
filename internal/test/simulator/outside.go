// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

// This file has the code that acts on the outside world: jobs, steps and the consumer. The outside world is a payment
// provider that charges once for each idempotency key.

// chargeProvider charges for a token, unless the provider knows the key. mu must be held.
func (w *world) chargeProvider(t token, key string) {
	if other, known := w.chargedKeys[key]; known {
		if other != t {
			w.fail(booksDiffer, w.factsOf(t), "%s and %s have the same idempotency key %q", other, t, key)
		}
		return
	}
	w.chargedKeys[key] = t
	w.charges[t] = append(w.charges[t], providerCharge{key, now()})
}

// work is an attempt at a job or a step, with the idempotency key that the manual says to use.
func (n *node) work(ctx context.Context, e *execution, key string) (err error) {
	w := n.w
	reachesProvider := !slices.Contains([]Outcome{Refusal, Permanent, Panic}, e.outcome)
	carried := carriedBy(ctx)
	w.locked(func() {
		w.checkCarried(e, carried)
		if reachesProvider && n.state != nodeGone {
			w.chargeProvider(e.token, key)
		}
	})
	err = sleepFor(ctx, e.op.Takes)
	if err == nil {
		err = actor{node: n, ctx: ctx, execution: e, keyPrefix: key}.performAll(e.op.Body, e.token)
	}
	if err == nil {
		err = n.conclude(ctx, e)
	}
	if err == nil {
		err = n.enter()
	}
	w.locked(func() { e.canceled = err != nil && errors.Is(ctx.Err(), context.Canceled) })
	w.finish(e, err)
	return err
}

func (n *node) runJob(ctx context.Context, m Message) error {
	e, err := n.begin(jobRole, m)
	if err != nil {
		return err
	}
	n.w.locked(func() {
		e.attempt = place.Attempt(ctx)
		n.w.checkLimits(e)
	})
	return n.work(ctx, e, place.JobID(ctx))
}

func runStep(ctx context.Context, m Message) (Reply, error) {
	n := nodeOf(ctx)
	e, err := n.begin(stepRole, m)
	if err != nil {
		return Reply{}, err
	}
	n.w.locked(func() {
		e.attempt = workflow.Attempt(ctx)
		if place.JobID(ctx) != workflow.StepID(ctx) || place.Attempt(ctx) != e.attempt {
			n.w.fail(stateDiffers, nil, "%v has the JobID %s, and is attempt %d of its job", e, place.JobID(ctx), place.Attempt(ctx))
		}
		n.w.checkLimits(e)
		n.w.checkNotCanceled(e)
	})
	return Reply{Execution: e.id}, n.work(ctx, e, workflow.StepID(ctx))
}

// recordCommit is the job that a turn of a volatile process adds.
func (n *node) recordCommit(id int) error {
	if err := n.enter(); err != nil {
		return err
	}
	n.w.locked(func() {
		n.w.confirm(id, byMessage)
		n.w.execution(id).recorded = true
	})
	return nil
}

// payOut is the cron job. Its tokens have no op.
func (n *node) payOut(ctx context.Context, at time.Time) error {
	if err := n.enter(); err != nil {
		return err
	}
	t := token(fmt.Sprint(payout, at.UTC().Format("-15:04")))
	n.w.locked(func() {
		n.w.chargeProvider(t, place.JobID(ctx))
		n.w.lastPayout = now()
	})
	return nil
}

// consume sends the entries of a batch to another system, one after the other.
func (n *node) consume(ctx context.Context, batch []entry) error {
	for _, entry := range batch {
		if err := n.consumeEntry(ctx, entry); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) consumeEntry(ctx context.Context, entry entry) error {
	e, err := n.begin(entryRole, Message{Token: entry.token, From: entry.from})
	if err != nil {
		return err
	}
	err = sleepFor(ctx, e.op.Takes)
	if err == nil {
		err = n.conclude(ctx, e)
	}
	w := n.w
	w.finish(e, err)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkEntry(entry)
	if cursor, repeat := w.cursors[entry.identity()]; !repeat {
		w.cursors[entry.identity()] = entry.cursor
		w.consumed = append(w.consumed, entry)
	} else if cursor != entry.cursor {
		w.fail(wrongEntry, w.restoreFacts(), "%+v had the cursor %q before", entry, cursor)
	}
	return nil
}

// entryID tells the entries of committed turns apart, also those of one token before and after a restore.
type entryID struct {
	token token
	from  int
}

func (e entry) identity() entryID { return entryID{e.token, e.from} }

// checkEntry checks an entry that any reader has got. mu must be held.
func (w *world) checkEntry(got entry) {
	w.confirm(got.from, byMessage)
	by := w.execution(got.from)
	if by == nil || by.process != account+"/"+got.key || got.amount != got.from {
		var facts []string
		if w.plan.retypes && by != nil && by.process == account+"/"+got.key && got.amount == 0 {
			facts = append(facts, "retyped")
		}
		w.fail(wrongEntry, facts, "got %+v at %v, whose amount must equal the turn that has appended it", got, now())
	}
}
